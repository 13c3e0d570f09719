// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package env

import (
	"context"
	"maps"

	"github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/private"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// hostKeysKey is the key in the private state that has the machines' host keys, by sshhost.PinStoreName. Without it,
// record_host_keys would trust any key on each new CI runner.
const hostKeysKey = "host_keys"

// PinHostKeys makes all later connections require the keys in a state.
func (e *Env) PinHostKeys(ctx context.Context, state private.State, ds *diag.Diagnostics) {
	keys, _ := private.Load[map[string]string](ctx, state, hostKeysKey, ds)
	for name, key := range keys {
		err := e.HostKeys.Pin(name, key)
		if err != nil {
			ds.Append(diags.Error(problem.From("A machine has a different host key", err,
				"Check the key on its console. If it is correct, set it in the node's host_keys, and apply with -target for the cluster.")))
		}
	}
}

// SaveHostKeys adds the keys of the machines at l to a state. It keeps the others, because after a failed apply both the
// former and the new machines may be in use.
func (e *Env) SaveHostKeys(ctx context.Context, l spec.Location, state private.State, ds *diag.Diagnostics) {
	stored, _ := private.Load[map[string]string](ctx, state, hostKeysKey, ds)
	keys := map[string]string{}
	maps.Copy(keys, stored)
	for _, m := range l.Machines {
		name := sshhost.PinStoreName(m.InstanceID, m.Address, m.Port)
		if key := e.HostKeys.Key(name); key != "" {
			keys[name] = key
		}
	}
	if len(keys) > 0 {
		private.Store(ctx, state, hostKeysKey, keys, ds)
	}
}

// PruneHostKeys removes the keys of all machines but those at l, so that their addresses can be reused.
func (e *Env) PruneHostKeys(ctx context.Context, l spec.Location, state private.State, ds *diag.Diagnostics) {
	ds.Append(state.SetKey(ctx, hostKeysKey, nil)...)
	e.SaveHostKeys(ctx, l, state, ds)
}
