// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/config"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// The engine tolerates only the faults that its certificates have at the start, which the status reports. A reload adds none.

// toleratesKey reports whether other users can read a key, and the engine starts with it anyway.
func toleratesKey(c *config.Config, key string) bool {
	return c.Tolerated.ReadableKey && pki.IsReadableKey(key)
}

// toleratesNoRole does the same for a certificate that names no server.
func toleratesNoRole(c *config.Config) bool {
	return c.Tolerated.NoRole && c.TLS != nil && scopeOf(c).LacksRole(pki.Paths{CA: c.TLS.CA, Cert: c.TLS.Cert})
}

func toleratedFaults(c *config.Config) (all []api.Problem) {
	keys := []string{c.Listeners.HTTPSOptions.Own.Key}
	if c.TLS != nil && c.TLS.Key != keys[0] {
		keys = append(keys, c.TLS.Key)
	}
	for _, key := range keys {
		if toleratesKey(c, key) {
			all = append(all, api.Problem{
				Kind: string(health.LaxCertificate), What: "other users can read the key " + key, Why: "they can impersonate this node",
				Next: "Make the file readable only by the engine's user, and restart the engine",
			})
		}
	}
	if toleratesNoRole(c) {
		all = append(all, api.Problem{
			Kind: string(health.LaxCertificate), What: "no other node can connect to this server", Why: c.TLS.Cert + " lacks the name server.DATACENTER.DOMAIN",
			Next: "Unless the server runs alone, issue a certificate with that name, and restart the engine",
		})
	}
	return all
}
