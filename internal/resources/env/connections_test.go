// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package env_test

import (
	"errors"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
)

// If no engine runs, Client reports a pending setup only for a cluster that is being rebuilt.
func TestClientWithoutEngines(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		hold    *platform.Ownership
		pending bool
	}{
		"no hold":    {nil, false},
		"stopped":    {&platform.Ownership{OwnerID: "w"}, false},
		"unfinished": {&platform.Ownership{OwnerID: "w", Unfinished: true}, false},
		"rebuilding": {new(platform.RebuildOwnership("w", nil)), true},
	} {
		p := &clustertest.Platform{Exists: true, Owner: tc.hold}
		e := &env.Env{Local: func(string) (platform.Platform, error) { return p, nil }}
		_, err := e.Client(t.Context(), env.Target{Local: &env.LocalObject{Directory: "/c"}})
		if !errors.Is(err, observe.ErrNoEngine) || errors.Is(err, api.ErrSetupPending) != tc.pending {
			t.Errorf("%s: %v", name, err)
		}
	}
}
