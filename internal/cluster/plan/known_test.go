// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

func TestBackendOnDisk(t *testing.T) {
	agent := func(backends ...string) []agentapi.StoreStatus {
		var all []agentapi.StoreStatus
		for i, b := range backends {
			all = append(all, agentapi.StoreStatus{Path: string(rune('a' + i)), Backend: b})
		}
		return all
	}
	engine := func(backends ...string) *api.NodeStores {
		var n api.NodeStores
		for i, b := range backends {
			n.Stores = append(n.Stores, api.Store{Path: string(rune('a' + i)), EffectiveBackend: b})
		}
		return &n
	}
	for name, tc := range map[string]struct {
		st   agentapi.Status
		want string
	}{
		"no log yet":                 {agentapi.Status{Stores: agent("")}, ""},
		"reported by the agent":      {agentapi.Status{Stores: agent("wal")}, "wal"},
		"the agent takes precedence": {agentapi.Status{Stores: agent("wal"), Engine: agentapi.Engine{Stores: engine("boltdb")}}, "wal"},
		"falls back to the engine":   {agentapi.Status{Stores: agent(""), Engine: agentapi.Engine{Stores: engine("boltdb")}}, "boltdb"},
		"stores that differ":         {agentapi.Status{Stores: agent("wal", "boltdb", "wal")}, "boltdb, wal"},
	} {
		if got := BackendOnDisk(tc.st); got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}
