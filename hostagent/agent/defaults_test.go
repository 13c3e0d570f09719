// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// A spec without a failover mode and a retention gets the current defaults, unless its node runs with the former ones.
func TestOmittedValuesFollowTheNode(t *testing.T) {
	given := &agentapi.Spec{Stores: make([]agentapi.StoreSpec, 1), SideDisk: &agentapi.SideDisk{}, Backup: &options.Backup{}}
	var a Agent
	if got := a.withDefaults(given); got.WALFailover.Mode != agentapi.SideDiskMode || got.Backup.RetainAge != "168h" {
		t.Errorf("a new node gets %+v and %+v", got.WALFailover, got.Backup)
	}
	a.mu.spec = given.WithDefaults() // as 0.5.0 stored it
	if changes := agentapi.Diff(a.mu.spec, a.withDefaults(given)); len(changes) > 0 {
		t.Errorf("an upgraded node gets %v", changes)
	}
}
