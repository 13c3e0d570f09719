// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// TestLockSurvivesElection kills the leader through which a client acquired a lock. The client must keep the lock, and
// a waiting client must acquire it after its release.
func TestLockSurvivesElection(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		leader := c.Leader("default")
		c.awaitLevel(leader, kv.LatestLevel())
		addresses := []string{c.Node(leader).HTTPAddr()}
		for _, name := range c.Names() {
			if name != leader {
				addresses = append(addresses, c.Node(name).HTTPAddr())
			}
		}
		client, err := c.newAPI(api.Config{Addresses: addresses})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		first, err := client.Lock(t.Context(), "k", api.LockOptions{TTL: 10 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		got := make(chan error, 1)
		go func() {
			second, err := client.Lock(t.Context(), "k", api.LockOptions{})
			if err == nil {
				err = second.Unlock(t.Context())
			}
			got <- err
		}()
		c.Kill(leader)
		c.LeaderOther("default", leader)
		_, err = client.Txn(t.Context(), []api.TxnOp{first.Held(), {Verb: api.VerbSet, Key: "guarded"}}, "")
		if err != nil || first.Err() != nil {
			t.Errorf("after an election: %v, %v", err, first.Err())
		}
		select {
		case err := <-got:
			t.Fatalf("two clients hold the lock: %v", err)
		default:
		}
		if err := first.Unlock(t.Context()); err != nil {
			t.Error(err)
		}
		if err := <-got; err != nil {
			t.Error(err)
		}
	})
}
