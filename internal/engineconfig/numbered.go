// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Numbered reports whether there are several servers and they are named n1, n2 and so on, in list order. Servers get these
// names if retry_join does not name them.
func (c *Config) Numbered() bool {
	for i, s := range c.Servers {
		if s.Name != fmt.Sprintf("n%d", i+1) {
			return false
		}
	}
	return len(c.Servers) > 1
}

// CheckRenumbering returns an error if next has numbered servers and would rename a current server.
func (c *Config) CheckRenumbering(next *Config) error {
	if !next.Numbered() {
		return nil
	}
	var named []string
	renamed := ""
	for _, was := range c.Servers {
		named = append(named, fmt.Sprintf("%q", was.Name+"="+was.Address))
		i := slices.IndexFunc(next.Servers, func(s agentapi.Server) bool { return s.Address == was.Address })
		if i >= 0 && next.Servers[i].Name != was.Name {
			renamed = fmt.Sprintf("the server at %s would be renamed from %s to %s", was.Address, was.Name, next.Servers[i].Name)
		}
	}
	if renamed == "" {
		return nil
	}
	return &problem.Cause{What: "the configuration is refused", Why: "retry_join numbers its servers in address order, so " + renamed,
		Next: "Name all servers in the list, starting with the current ones: " + strings.Join(named, ", ") + ".", Field: "retry_join"}
}
