// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/effective"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
)

func TestUnprovenLossKeepsTheCluster(t *testing.T) {
	for name, tc := range map[string]struct {
		loss           *platform.Loss
		err            error
		exists, sameID bool
		kept, complete bool // kept: the refresh neither removes nor replaces a cluster that it did not find
	}{
		"a proven loss":             {loss: &platform.Loss{}, kept: true, complete: true},
		"it exists":                 {err: context.DeadlineExceeded, exists: true, sameID: true},
		"an interrupted destroy":    {sameID: true},
		"remains that are unread":   {err: context.DeadlineExceeded, sameID: true, kept: true},
		"not found, and an error":   {err: context.DeadlineExceeded, kept: true},
		"not found, and not proven": {kept: true},
	} {
		if got := lossOf(tc.loss, tc.err, tc.exists, tc.sameID); (got != nil) != tc.kept || got.complete() != tc.complete {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

// blankMachines is a platform whose machines all respond, and have no data of the cluster.
type blankMachines struct {
	platform.Foreign
	platform.Resetter

	attached error
}

func (blankMachines) Loss(context.Context, string) (*platform.Loss, error) {
	return &platform.Loss{}, nil
}

func (p blankMachines) CheckAttached(context.Context, platform.Cluster) error { return p.attached }

func TestLateDisksKeepTheCluster(t *testing.T) {
	effective, ds := effective.Value(t.Context(), map[string]effective.Node{"a": {Stores: make([]effective.Store, 1)}})
	if ds.HasError() {
		t.Fatal(ds)
	}
	m := &model.Cluster{ID: types.StringValue("an id"), Effective: effective}
	for attached, lost := range map[error]bool{nil: true, platform.ErrDiskAbsent: false} {
		got := findLoss(t.Context(), blankMachines{attached: attached}, m, clustertest.OnMachines(), "", false, new(diag.Diagnostics))
		if got == nil || got.complete() != lost {
			t.Errorf("%v: got %+v, want a total loss = %t", attached, got, lost)
		}
	}
}
