// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/agenttokens"
)

// addDeclaredTokens adds the tokens that a host agent has written next to the first configuration file. Such an engine
// also persists the tokens that are set through the API, because any apply may restart it.
func addDeclaredTokens(c *engineconfig.Config) error {
	if c.Running == nil || len(c.Running.Files) == 0 {
		return nil
	}
	declared, err := agenttokens.Read(filepath.Dir(c.Running.Files[0]))
	if declared == nil {
		return err
	}
	c.Access.ExpectACLs = true
	c.Access.PersistTokens = true
	c.Access.DeclaredDNSToken = declared.DNS
	if declared.DNSVersion != "" {
		c.Running.Values[agenttokens.VersionAttribute] = declared.DNSVersion
	}
	return nil
}
