// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs

package released

import (
	"fmt"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// waitEqualHashes waits until, in every partition, each server has compared a hash that covers all its writes so far
// with those of all other servers. A reported mismatch fails the test.
func waitEqualHashes(t *testing.T, servers []*process) {
	t.Helper()
	servers[0].eventually(t, "PUT", "/v1/operator/settings", `{"settings": {"consistency.hash_interval": "1s"}}`)
	var initial []api.NodeStores
	for _, s := range servers {
		initial = append(initial, s.status(t))
	}
	var why string
	wait.Within(t, 3*time.Minute, "equal state hashes", func() bool {
		why = ""
		for i, s := range servers {
			for j, store := range s.status(t).Stores {
				p := store.Partitions[0]
				h := p.StateHash
				state := fmt.Sprintf("server %d, partition %s: %+v", i, p.Name, h)
				if h.Mismatch() || p.Quarantined() {
					t.Fatalf("divergence reported by %s", state)
				}
				if h == nil || len(h.Matching) != len(servers)-1 || !h.Current && h.Index < initial[i].Stores[j].Partitions[0].AppliedIndex {
					why = state
				}
			}
		}
		return why == ""
	}, &why)
}
