// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/config"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/pki"
)

// complete builds the configuration. A cluster without a configured ID takes the one in its CA, if that has one.
func complete(f *config.File) (*config.Config, error) {
	if ca, _, _ := f.CertFiles(); ca != "" && f.Cluster.ID == "" {
		trust, err := pki.LoadTrust(ca, "", time.Now())
		if err != nil {
			return nil, err
		}
		f.Cluster.ID = trust.Cluster
		if _, cert, _ := f.CertFiles(); f.AutoEncrypt.TLS && trust.Cluster == "" && cert != "" && f.CertFile == "" && f.CertsDir == "" {
			return nil, &agentapi.Error{What: "the configuration is refused", Why: "auto_encrypt.tls: servers issue certificates only with the cluster's own CA, and " + ca + " is an external one",
				Next: "Issue a certificate for this node with that CA, and set cert_file and key_file; or use a CA from holdfast cert create-ca.", Field: "auto_encrypt.tls"}
		}
	}
	c, err := f.Config()
	if err == nil && c.TLS != nil {
		c.TLS.Domain = f.Domain
	}
	return c, err
}

// openCerts opens an engine's certificates, or returns nil without TLS and for a node that enrolls. They must match the node, its role and its cluster.
func openCerts(c *config.Config, log hclog.Logger) (*pki.Certs, error) {
	if c.TLS == nil || c.TLS.Enrolls() {
		return nil, nil
	}
	certs, err := pki.Open(pki.Paths{CA: c.TLS.CA, Cert: c.TLS.Cert, Key: c.TLS.Key},
		pki.Identity{Cluster: c.Cluster.ID, Role: pki.Node, Name: c.Node},
		pki.Options{AnyClient: c.TLS.AnyClient, Server: c.Client == nil, Scope: pki.Scope{Datacenter: c.Datacenter, Domain: c.TLS.Domain}, Logger: log.Named("tls")})
	if err == nil && c.Client != nil && !certs.Current().ClientNode {
		log.Warn("the certificate of this client node also allows it to join as a server and receive all data",
			"next", "issue one with holdfast cert create-node --client-node, and then rotate the CA")
	}
	return certs, err
}
