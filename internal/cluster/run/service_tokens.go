// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"fmt"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// enforceServiceTokens enables acl.enforce_agent_tokens before the upgrade of a cluster that predates it, if every node confirms
// that its services have tokens. Otherwise the upgraded servers store "false", because they lack that evidence.
func (w *Apply) enforceServiceTokens(ctx context.Context) {
	if len(w.Plan.Of(plan.KindUpgrade)) == 0 {
		return
	}
	nodes := observe.Agents(ctx, w.Platform, w.Want.Names())
	if !plan.LeavesTokensUnenforced(w.Want, nodes) {
		return
	}
	if err := w.enforceIfChecked(ctx, nodes); err != nil {
		w.Notices = append(w.Notices, plan.TokensStayUnenforced(err))
	}
}

func (w *Apply) enforceIfChecked(ctx context.Context, nodes observe.Nodes) error {
	c, err := nodes.Client(w.Platform)
	if err != nil {
		return err
	}
	defer c.Close()
	members, err := c.Members(ctx, false)
	if err != nil {
		return fmt.Errorf("list the members: %w", err)
	}
	if unchecked := plan.UncheckedForTokens(nodes, members); len(unchecked) > 0 {
		return fmt.Errorf("the services of these nodes are not known to have tokens: %s", strings.Join(unchecked, ", "))
	}
	w.Step("%s", plan.Sets(settings.EnforceAgentTokens, plan.Setting(nil, settings.EnforceAgentTokens), "true"))
	return c.SetSettings(ctx, map[string]*string{settings.EnforceAgentTokens: new("true")})
}
