// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// Concurrent writes fill a prefix exactly, although most of those in flight fail or do not fit. The test fails without the
// claims of writes in flight, and without the reports of other partitions.
func TestPrefixQuotaUnderConcurrentWrites(t *testing.T) {
	t.Parallel()
	const fitting, keyBytes = 20, 10_000
	for name, tc := range map[string]struct {
		partitions []string
		election   bool
	}{
		"one partition":                    {partitions: []string{"default"}},
		"two leaders":                      {partitions: []string{"default", "p2"}},
		"an election":                      {partitions: []string{"default"}, election: true},
		"two leaders, and an election too": {partitions: []string{"default", "p2"}, election: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{Stores: len(tc.partitions)})
				leader := c.Leader("default")
				c.awaitLevel(leader, kv.LatestLevel())
				c.setSetting(settings.PrefixQuota+"team/", fmt.Sprint(fitting*keyBytes))
				if len(tc.partitions) > 1 {
					Eventually(t, "the partitions to have different leaders", func() error {
						if c.Leader("p2") != leader {
							return nil
						}
						return errors.Join(errors.New("one server leads both"), c.Node(leader).TransferLeader(t.Context(), "p2", ""))
					})
				}
				for _, name := range c.Names() {
					c.awaitResponse(c.Node(name), "/v1/operator/settings?stale", "team/")
				}
				c.SlowDisks(20 * time.Millisecond)

				via := c.others(leader)
				var writers sync.WaitGroup
				var unknown atomic.Int32
				for i := range 120 {
					key := fmt.Sprintf("team/%03d", i)
					cmd := kv.Command{Op: kv.OpPut, Key: key, Value: make([]byte, keyBytes-len(key)-64)}
					switch i % 3 {
					case 0:
						cmd.Op, cmd.Index = kv.OpCAS, 1<<40 // fails
					case 1:
						cmd = kv.Command{Op: kv.OpTxn, Value: kv.AppendTxn(nil, []kv.TxnOp{{Verb: kv.VerbSet, Key: key, Value: cmd.Value}})}
					}
					writers.Go(func() {
						_, err := c.Node(via[i/2%2]).Apply(t.Context(), tc.partitions[i%len(tc.partitions)], cmd)
						if err != nil && !errors.Is(err, node.ErrQuota) {
							unknown.Add(1)
						}
					})
				}
				if tc.election {
					time.Sleep(5 * time.Millisecond) // the first writes are on their way to the disks
					c.Isolate(leader, true)
				}
				writers.Wait()

				keys := 0
				for _, partition := range tc.partitions {
					list, _, err := c.Node(via[0]).Read(t.Context(), partition, kv.Query{Kind: kv.QueryKeys, Key: "team/"}, node.Consistent)
					if err != nil {
						t.Fatal(err)
					}
					keys += len(list.Keys)
				}
				if keys != fitting || !tc.election && unknown.Load() > 0 {
					t.Errorf("the prefix has %d keys, want %d; %d writes have an unknown outcome", keys, fitting, unknown.Load())
				}
			})
		})
	}
}
