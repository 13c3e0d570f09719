// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/views"
)

func (c *Client) newViews() *views.Store {
	acls := &c.cfg.Restrictions.ACL
	return views.New(views.Config{
		Servers: views.RelayServers{Members: c.servers}, Logger: c.log.Named("views"), Window: c.cfg.RetryWindow,
		RequireDeny: acls.Deny, DenyWhenDown: acls.DenyWhenDown,
	})
}

// viewProblems reports that the node answers from views that no server updates.
func (c *Client) viewProblems(held *api.Views) []api.Problem {
	if held == nil || held.Server != "" || c.servers.Reached() {
		return nil
	}
	return []api.Problem{{
		What: "this node answers DNS queries and stale reads from outdated views", Why: "no server has updated them since it lost its servers",
		Next: "Restore its connection to a server. Until then, its answers may have instances that no longer run",
	}}
}
