// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package released

import (
	"fmt"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

const hashInterval = "consistency.hash_interval"

// waitEqualHashes waits until, in every partition, each server has compared a hash that covers all its writes so far
// with those of all other servers. A reported mismatch fails the test.
func waitEqualHashes[S interface {
	status(*testing.T) api.NodeStores
}](t *testing.T, servers []S) {
	t.Helper()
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

func (s *server) status(t *testing.T) api.NodeStores {
	t.Helper()
	c := s.client(t)
	defer c.Close()
	status, err := c.Stores(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return status
}
