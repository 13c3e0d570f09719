// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package manage

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// unresponsive is a platform whose agents respond, but which cannot list its pending changes.
type unresponsive struct{ clustertest.Platform }

func (*unresponsive) Pending(context.Context, platform.Cluster) (platform.Pending, error) {
	return nil, problem.NoAnswer("the platform timed out")
}

// A plan must not look complete if the platform's changes are missing from it.
func TestPlanWarnsOfUnresponsivePlatform(t *testing.T) {
	binary := filepath.Join(t.TempDir(), "holdfast")
	if err := os.WriteFile(binary, []byte("a build"), 0o600); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		want := clustertest.OnMachines()
		at := &unresponsive{clustertest.Platform{Name: want.Name, ID: "an id", Exists: true, Owner: &platform.Ownership{OwnerID: fileOwnerID},
			Machines: clustertest.Machines(want), Agents: map[string]*clustertest.Agent{}}}
		for name, m := range at.Machines {
			want.Location.Machines[name] = spec.Machine{User: "ops", Address: m.Address, Port: 22}
			at.Agents[name] = &clustertest.Agent{State: clustertest.ConvergedStatus(t, want, name)}
			at.Agents[name].State.Agent.SHA256 = build.Sum(binary)
		}
		at.Serve(t)
		c := Cluster{Want: want, Binary: binary, Open: func(spec.Location) (platform.Platform, error) { return at, nil }}
		p := c.Plan(t.Context())
		if len(p.Errors) > 0 || !slices.ContainsFunc(p.Warnings, func(w problem.Error) bool { return errors.Is(w.Err, problem.ErrNoAnswer) }) {
			t.Errorf("errors: %v\nwarnings: %v", p.Errors, p.Warnings)
		}
	})
}
