// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// replacedMachines is a platform whose machines have no records, and the disks of the given clusters.
type replacedMachines struct {
	*clustertest.Platform

	disks    []agentapi.Cluster
	expected string
}

func (p *replacedMachines) Expect(id string)           { p.expected = id }
func (p *replacedMachines) DiskTimeout() time.Duration { return 0 }
func (p *replacedMachines) Recognize(context.Context) ([]agentapi.Cluster, error) {
	return slices.Clone(p.disks), nil
}

func (p *replacedMachines) CheckAttached(context.Context, platform.Cluster) error { return nil }

func (p *replacedMachines) SetOwnership(context.Context, string, platform.Ownership) error {
	return nil
}

// New machines get the ownership record. The apply is no creation, which would raise the format level without approval.
func TestProtectReplacedMachines(t *testing.T) {
	p := &replacedMachines{Platform: &clustertest.Platform{}}
	w := &Apply{Platform: p, ID: "1", Want: clustertest.OnMachines(), Step: t.Logf}
	w.Want.Protected = true
	if err := w.Protect(t.Context(), "owner"); err != nil {
		t.Fatal(err)
	}
	if _, err := w.machines(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := p.Requested.Ownership; got == nil || got.OwnerID != "owner" || !got.Protected {
		t.Errorf("the machines get the record %+v", got)
	}
	if w.Ownership != nil {
		t.Error("the apply counts as a creation")
	}
}

func TestFindByDisks(t *testing.T) {
	ours, earlier, other := agentapi.Cluster{Name: "orders", ID: "1"}, agentapi.Cluster{Name: "orders", ID: "2"}, agentapi.Cluster{Name: "bills", ID: "3"}
	orders := spec.Cluster{Name: "orders"}
	wiping := spec.Cluster{Name: "orders", Nodes: map[string]spec.Node{"a": {Stores: []platform.Device{{Wipe: &agentapi.DiskContent{}}}}}}
	for name, tc := range map[string]struct {
		want    spec.Cluster
		disks   []agentapi.Cluster
		id      string
		refused bool
	}{
		"blank disks":              {want: orders},
		"its own disks":            {want: orders, disks: []agentapi.Cluster{other, ours}, id: "1"},
		"another cluster's disks":  {want: orders, disks: []agentapi.Cluster{other}},
		"disks that may be wiped":  {want: wiping, disks: []agentapi.Cluster{ours}},
		"two clusters of one name": {want: orders, disks: []agentapi.Cluster{ours, earlier}, refused: true},
		"an import":                {disks: []agentapi.Cluster{other}, id: "3"},
	} {
		p := &replacedMachines{Platform: &clustertest.Platform{}, disks: tc.disks}
		_, id, ok, err := Find(t.Context(), p, tc.want)
		if id != tc.id || ok != (id != "") || p.expected != id || (err != nil) != tc.refused {
			t.Errorf("%s: got %q, %t, %v, and the platform expects %q", name, id, ok, err, p.expected)
		}
	}
}
