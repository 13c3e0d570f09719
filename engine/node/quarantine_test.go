// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

// TestDivergedServerStopsServing flips a bit in one server's memory, which is what a stale read returns.
func TestDivergedServerStopsServing(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startSettled(t, cluster.Options{})
		leader := c.Leader("default")
		diverged := c.Node(c.Follower("default"))
		query := kv.Query{Kind: kv.QueryGet, Key: "k"}
		c.Put(leader, "k", "good")
		cluster.Eventually(t, "the follower to have the key", func() error {
			answer, _, err := diverged.Read(t.Context(), "default", query, node.Stale)
			if err != nil || !answer.Found {
				return errors.Join(errors.New("it is not found"), err)
			}
			answer.Entries[0].Value[0] ^= 1
			return nil
		})

		compare := kv.Command{Op: kv.OpSettings, Settings: map[string]*string{settings.HashInterval: new("10ms")}}
		if _, err := c.Node(leader).Apply(t.Context(), "default", compare); err != nil {
			t.Fatal(err)
		}
		cluster.Eventually(t, "the quarantine", func() error {
			hash := diverged.Stores().Stores[0].Partitions[0].StateHash
			if hash == nil || !hash.Quarantined {
				return fmt.Errorf("the state hash is %+v", hash)
			}
			return nil
		})
		if answer, _, err := diverged.Read(t.Context(), "default", query, node.Stale); err == nil {
			t.Errorf("the diverged server returns %+v", answer)
		}
	})
}
