// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"crypto/tls"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/config"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/pki"
)

// datacenters converts the configuration of other datacenters, and loads their client certificates.
func datacenters(all []config.OtherDatacenter) (out []node.Datacenter, err error) {
	for _, d := range all {
		to := node.Datacenter{Name: d.Name, Addresses: d.Addresses}
		if d.CAFile != "" || d.CertFile != "" || d.KeyFile != "" {
			b, err := pki.Scope{}.Load(pki.Paths{CA: d.CAFile, Cert: d.CertFile, Key: d.KeyFile}, pki.Identity{}, time.Now())
			if err != nil {
				return nil, &agentapi.Error{What: "the configuration is refused", Why: fmt.Sprintf("other_datacenters %q: %v", d.Name, err),
					Next: "Set ca_file, cert_file and key_file to client credentials of that cluster: run holdfast cert create-client there.", Field: "other_datacenters"}
			}
			to.TLS = &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: b.Pool(), Certificates: []tls.Certificate{b.Certificate()}}
		}
		out = append(out, to)
	}
	return out, nil
}
