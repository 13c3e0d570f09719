// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import "crypto/tls"

// checkTLS returns the source of the certificates for health checks, or nil if they do not use the node's.
func (c *Config) checkTLS() func() *tls.Config {
	security, enabled := c.Security, c.Options.AgentTLSForChecks
	if security == nil || enabled == nil || !*enabled {
		return nil
	}
	return func() *tls.Config { return security.Dial("") }
}
