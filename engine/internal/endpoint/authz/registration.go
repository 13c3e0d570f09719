// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authz

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/catalog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// strictRegistration reports whether the setting catalog.strict_registration applies to a request. It does not apply to
// the writes of a node's own agent.
func (g *Guard) strictRegistration(ctx context.Context) bool {
	origin := request.OriginOf(ctx)
	return (origin == nil || !origin.Own) && g.node.Status.Settings().Settings[settings.StrictRegistration] == "true"
}

// refuseUnowned is refuseUnownedIn for a command and the newest catalog.
func (g *Guard) refuseUnowned(ctx context.Context, partition string, cmd *kv.Command) error {
	ops, err := kv.TxnOps(cmd.Value)
	if err != nil {
		return err
	}
	state, err := g.newest(ctx, partition)
	if err != nil {
		return err
	}
	return refuseUnownedIn(state, ops)
}

// refuseUnownedIn refuses a new service or check for a node with an agent, which removes the entries that it does not know.
// Existing entries may be changed, as for EnableTagOverride. The status is not 409, for which the clients of /v1/txn expect JSON.
func refuseUnownedIn(state kv.Catalog, ops []kv.TxnOp) error {
	for i := range ops {
		about := ops[i].About()
		kind, exists := "", true
		switch about.Next.(type) {
		case api.NodeService:
			kind = "service"
			_, exists = state.ServiceOf(about.Node, about.ID)
		case api.HealthCheck:
			kind = "check"
			_, exists = state.CheckOf(about.Node, about.ID)
		}
		if !exists && catalog.HasAgent(state, about.Node) {
			return request.BadRequest("the agent of node %q would remove the %s %q, so the setting %s refuses it: "+
				"register it with /v1/agent/%[2]s/register on that node, or use the name of an external node",
				about.Node, kind, about.ID, settings.StrictRegistration)
		}
	}
	return nil
}
