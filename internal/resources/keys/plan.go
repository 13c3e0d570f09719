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
	"github.com/hashicorp/terraform-plugin-framework/resource"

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
	var in ownership.Intent
	var warning diag.Diagnostic
	owns := config != nil && after != "" && config.Name != "" && config.Partition != ""
	if owns {
		in.Owns = []ownership.Scope{{Object: config.object(after, config.Name), Prefix: config.Prefix}}
	}
	if owns && state != nil && state.object(before, state.Name) == in.Owns[0].Object {
		warning = planUpdate(&in, after, state, config)
	} else {
		if state != nil {
			for key := range state.Had {
				in.Drops = append(in.Drops, state.object(before, key))
			}
		}
		if owns {
			warning, in.Obstacle = config.inspect(ctx, e)
		}
	}
	if e.EnterIntent(ctx, req, resp, in) {
		resp.Diagnostics.Append(warning)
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
		case wanted && !want.Keep && warning == nil:
			warning = diags.Warning(ownership.Adoption(o))
		}
	}
	return warning
}

// inspect predicts a creation that runs before any key is deleted. It returns its warning or nil, and the Obstacle of its intent.
// That the creation fails is only a warning: the keys may be those of a tainted resource, which Terraform destroys first.
func (c *Config) inspect(ctx context.Context, e *env.Env) (warning diag.Diagnostic, obstacle string) {
	if !c.Target.Known() || c.Want == nil {
		return nil, "the new resource depends on values that are not known until the apply"
	}
	ctx, cancel := context.WithTimeout(ctx, env.LookupTimeout)
	defer cancel()
	var current []api.KVPair
	client, err := c.Connect(ctx, e)
	if err == nil {
		current, err = c.Read(ctx, client)
	}
	if err == nil {
		_, err = Change{Scope: c.Scope, Want: c.Want}.decideIn(ctx, client, current)
	}
	switch {
	case errors.Is(err, ErrConflict):
		p := problem.Of(err)
		return diags.Warning(p), p.Why
	case err != nil:
		return nil, fmt.Sprintf("the values could not be compared: %v", err)
	case len(current) > 0:
		p := ownership.Adoption(c.object("", current[0].Key))
		p.Field = c.field()
		return diags.Warning(p), ""
	}
	return nil, ""
}
