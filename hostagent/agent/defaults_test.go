// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

func TestOmittedValuesGetTheirDefaults(t *testing.T) {
	given := &agentapi.Spec{Stores: make([]agentapi.StoreSpec, 1), SideDisk: &agentapi.SideDisk{}, Backup: &options.Backup{}}
	if got := withDefaults(given); got.WALFailover.Mode != options.SideDisk || got.Backup.RetainAge != "168h" {
		t.Errorf("the spec has %+v and %+v", got.WALFailover, got.Backup)
	}
}
