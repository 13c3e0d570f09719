// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/config"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/pki"
)

// complete makes a configuration of its keys. A cluster that nobody gave an id
// has that of its CA.
func complete(f *config.File) (*config.Config, error) {
	if ca, _, _ := f.CertFiles(); ca != "" && f.Cluster.ID == "" {
		cas, err := pki.LoadCAs(ca, "", time.Now())
		if err != nil {
			return nil, err
		}
		id, err := pki.IdentityOf(cas[0])
		if err != nil {
			return nil, err
		}
		f.Cluster.ID = id.Cluster
	}
	return f.Config()
}

// openCerts opens an engine's certificates, nil where it has none. They must be
// those of the node and the cluster of the configuration.
func openCerts(c *config.Config, log hclog.Logger) (*pki.Certs, error) {
	if c.TLS == nil {
		return nil, nil
	}
	return pki.Open(pki.Paths{CA: c.TLS.CA, Cert: c.TLS.Cert, Key: c.TLS.Key},
		pki.Identity{Cluster: c.Cluster.ID, Role: pki.Node, Name: c.Node},
		pki.Options{AnyClient: c.TLS.AnyClient, Logger: log.Named("tls")})
}
