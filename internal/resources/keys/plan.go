// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package keys

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/ownership"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// State is a resource before a plan.
type State struct {
	Scope
	Had map[string]Held
}

// Config is a resource after a plan. Name and Partition are empty while they are unknown, and Want is nil while its keys are.
type Config struct {
	Scope
	Want map[string]Value
}

// Plan refuses a plan that conflicts with another resource's, and warns about existing keys. The state is nil for a creation, and
// the configuration for a destruction. Terraform plans a resource again during the apply, when nothing is unknown any more.
func Plan(ctx context.Context, e *env.Env, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse, state *State, config *Config) {
	if e == nil || resp.Diagnostics.HasError() {
		return
	}
	var from, to *env.Target
	if state != nil {
		from = &state.Target
	}
	if config != nil {
		to = &config.Target
	}
	before, after := e.ClustersOf(ctx, from, to)
	in := ownership.Intent{OwnsIn: after.Certainty, DropsIn: before.Certainty}
	var warning diag.Diagnostic
	owns := config != nil && config.Name != "" && config.Partition != ""
	if owns {
		in.Owns = []ownership.Scope{{Object: config.object(after.ID, config.Name), Prefix: config.Prefix}}
	}
	if owns && state != nil && state.object(before.ID, state.Name) == in.Owns[0].Object {
		warning = planUpdate(&in, after.ID, state, config)
	} else {
		if state != nil {
			for key := range state.Had {
				in.Drops = append(in.Drops, state.object(before.ID, key))
			}
		}
		in.MayAdopt = config != nil && !owns
		if owns {
			warning = config.inspect(ctx, e, &in)
		}
	}
	if e.EnterIntent(ctx, req, resp, in) {
		resp.Diagnostics.Append(warning)
	}
}

// PlanIndex keeps the attribute modify_index of an existing resource if nothing else changes. Otherwise the omitted computed
// attributes alone would make it unknown. After an import it is always unknown, so that an update adopts the keys.
func PlanIndex(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	at := path.Root("modify_index")
	var index types.Int64
	resp.Diagnostics.Append(req.State.GetAttribute(ctx, at, &index)...)
	resp.Diagnostics.Append(resp.Plan.SetAttribute(ctx, at, index)...)
	if !resp.Plan.Raw.Equal(req.State.Raw) || Imported(ctx, req.Private, &resp.Diagnostics) {
		resp.Diagnostics.Append(resp.Plan.SetAttribute(ctx, at, types.Int64Unknown())...)
	}
}

// planUpdate completes the intent of a resource that keeps its scope, and returns its warning or nil. It records no drops, because
// another resource with such a key overlaps that scope anyway.
func planUpdate(in *ownership.Intent, clusterID string, state *State, config *Config) (warning diag.Diagnostic) {
	in.Keeps = map[ownership.Object]bool{}
	for _, key := range slices.Sorted(maps.Keys(state.Had)) {
		want, wanted := config.Want[key]
		switch o := state.object(clusterID, key); {
		case !state.Had[key].Undeclared:
			in.Keeps[o] = wanted || config.Want == nil
		case config.Want == nil:
			in.MayAdopt = true
		case wanted && !want.Keep && warning == nil:
			warning = diags.Warning(ownership.Adoption(o))
		}
	}
	return warning
}

// inspect predicts a creation that runs before any key is deleted. It completes the intent, and returns its diagnostic or nil.
// That existing keys make the creation fail is only a warning: the keys may be those of a tainted resource, which Terraform destroys first.
func (c *Config) inspect(ctx context.Context, e *env.Env, in *ownership.Intent) diag.Diagnostic {
	const unknown = "the new resource depends on values that are not known until the apply"
	if !c.Target.Known() {
		in.Obstacle, in.MayAdopt = unknown, true
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, env.LookupTimeout)
	defer cancel()
	var current []api.KVPair
	creation := Change{Scope: c.Scope, Want: c.Want}
	client, err := c.Connect(ctx, e)
	if err == nil {
		current, err = creation.read(ctx, client)
	}
	if err == nil {
		if refused := c.checkName(e, current); refused != nil {
			return diags.Error(*refused)
		}
	}
	if err == nil && c.Want != nil {
		_, err = creation.decideIn(ctx, client, current)
	}
	switch {
	case errors.Is(err, ErrConflict):
		p := problem.Of(err)
		in.Obstacle = p.Why
		return diags.Warning(p)
	case err != nil:
		in.Obstacle, in.MayAdopt = fmt.Sprintf("the values could not be compared: %v", err), true
	case c.Want == nil:
		in.Obstacle, in.MayAdopt = unknown, len(current) > 0
	case len(current) > 0:
		p := ownership.Adoption(c.object("", current[0].Key))
		p.Field = c.field()
		return diags.Warning(p)
	}
	return nil
}
