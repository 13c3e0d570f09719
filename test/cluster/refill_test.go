// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/iohook"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

var refillSeeds = flag.Uint64("refill-seeds", 12, "the number of cases of TestRandomDamageIsRefilled")

func entryMarker(i int) string { return fmt.Sprintf("<entry %d>", i) }

// markedValue is large enough that the block of its marker has nothing else.
func markedValue(i int) string {
	padding := strings.Repeat("x", 20<<10)
	return padding + entryMarker(i) + padding
}

func (c *Cluster) putMarked(from, to int) {
	c.tb.Helper()
	for i := from; i < to; i++ {
		c.Put(c.Leader("default"), fmt.Sprint("k", i), markedValue(i))
		time.Sleep(50 * time.Millisecond) // so that every server writes it as a batch of its own
	}
}

func (c *Cluster) wantMarked(count int, names ...string) {
	c.tb.Helper()
	for _, name := range names {
		Eventually(c.tb, name+" to be ready", c.Node(name).Ready)
		for i := range count {
			if c.Get(name, fmt.Sprint("k", i), node.Stale) != markedValue(i) {
				c.tb.Fatalf("node %s lacks value %d", name, i)
			}
		}
	}
}

// harmEntry damages a marked value in the log of a stopped node, unless it was compacted.
func (c *Cluster) harmEntry(name string, i int, how harm) {
	c.tb.Helper()
	for _, glob := range []string{"raft/*/wal/*.wal", "raft/*/raft.db"} {
		paths, _ := filepath.Glob(filepath.Join(c.Config(name).Stores[0].Path, glob))
		if slices.ContainsFunc(paths, func(path string) bool {
			data, _ := os.ReadFile(path)
			return bytes.Contains(data, []byte(entryMarker(i)))
		}) {
			c.tb.Logf("damaged value %d in %s", i, c.corrupt(name, corruptible{glob: glob, marker: entryMarker(i)}, how))
		}
	}
}

// startTogether starts nodes as their daemons would, each after its own delay.
func (c *Cluster) startTogether(names ...string) {
	c.tb.Helper()
	errs := make([]error, len(names))
	var wg sync.WaitGroup
	for i, name := range names {
		wg.Go(func() {
			errs[i] = node.ErrRepairPending
			for try := 0; try < 5 && errors.Is(errs[i], node.ErrRepairPending); try++ {
				time.Sleep(time.Duration(i) * 700 * time.Millisecond)
				_, errs[i] = c.TryStart(name)
			}
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		c.tb.Fatal(err)
	}
}

// killTogether stops all nodes, and leaves the files of the stalled ones as they were, with their journals pending.
func (c *Cluster) killTogether(stalled ...string) {
	c.tb.Helper()
	images := map[string]string{}
	for _, name := range c.names {
		c.Isolate(name, true)
	}
	time.Sleep(10 * time.Millisecond) // for the writes in flight, in virtual time
	for _, name := range stalled {
		for _, dir := range []string{c.Config(name).Stores[0].Path, c.Config(name).Failover.Path} {
			images[dir] = dir + ".image"
			if err := os.CopyFS(images[dir], os.DirFS(dir)); err != nil {
				c.tb.Fatal(err)
			}
		}
	}
	c.Thaw()
	for _, name := range c.names {
		c.Stop(name)
	}
	for _, name := range c.names {
		c.Isolate(name, false)
	}
	for dir, image := range images {
		if err := errors.Join(os.RemoveAll(dir), os.Rename(image, dir)); err != nil {
			c.tb.Fatal(err)
		}
	}
}

// TestRandomDamageIsRefilled damages several servers so that every entry keeps an intact copy among those that restart.
// They must recover under their own IDs. With only the rejoin, they wait for a leader forever.
func TestRandomDamageIsRefilled(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	seeds := *refillSeeds
	if !tier.Has(tier.Long) {
		seeds = 1
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) { refillRandomDamage(t, rand.New(rand.NewPCG(seed, 6))) })
		})
	}
}

func refillRandomDamage(t *testing.T, random *rand.Rand) {
	const values = 32
	backend := map[string]string{}
	compacts := map[string]bool{}
	names := []string{"a", "b", "c"}
	for _, name := range names {
		backend[name] = []string{"wal", "boltdb"}[random.IntN(2)]
		compacts[name] = random.IntN(3) == 0
	}
	c := New(t, Options{Side: true, Configure: func(cfg *node.Config) {
		cfg.RaftLogStore.Backend = backend[cfg.Node]
		if compacts[cfg.Node] {
			snapshotEvery(1)(cfg)
		}
	}})
	random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	up := names[:2+random.IntN(2)]
	stalled := up[:random.IntN(3)]
	t.Logf("backends %v, compaction %v, restarting %v, with pending journals %v", backend, compacts, up, stalled)

	c.putMarked(0, values/2)
	leader := c.Leader("default")
	c.Stop(leader) // for a second term
	c.Start(leader)
	c.putMarked(values/2, values-2)
	for _, name := range stalled {
		c.Data(name).Freeze()
	}
	c.putMarked(values-2, values)
	c.killTogether(stalled...)

	spotted := up
	if random.IntN(2) == 0 {
		c.harmWholeFile(up[0], random)
		if len(up) == 2 {
			spotted = up[:1]
		}
	}
	for n, i := range random.Perm(values - 1)[:2*len(spotted)] {
		c.harmEntry(spotted[n/2], i, []harm{flipBit, zeroBlock}[random.IntN(2)])
	}
	if random.IntN(2) == 0 {
		c.harmEntry(up[0], values-1, flipBit)
	}
	c.startTogether(up...)
	c.wantMarked(values, up...)
	c.startTogether(names[len(up):]...)
	c.hashEvery("100ms")
	c.awaitEqualHashes()
	if voters := c.voters(up[0]); voters != "a b c" {
		t.Errorf("the voters are %s", voters)
	}
}

// harmWholeFile deletes or truncates one of a node's snapshots or sealed segments, if it has any.
func (c *Cluster) harmWholeFile(name string, random *rand.Rand) {
	c.tb.Helper()
	segments, _ := filepath.Glob(filepath.Join(c.Config(name).Stores[0].Path, closedSegment.glob))
	paths, _ := filepath.Glob(filepath.Join(c.Config(name).Stores[0].Path, snapshotState.glob))
	paths = append(paths, segments[:max(len(segments)-1, 0)]...)
	if len(paths) == 0 {
		return
	}
	path := paths[random.IntN(len(paths))]
	err := os.Truncate(path, random.Int64N(200<<10))
	if random.IntN(2) == 0 {
		err = os.Remove(path)
	}
	if err != nil {
		c.tb.Fatal(err)
	}
	c.tb.Log("destroyed", path)
}

// TestRefillAcrossPartitions has two servers that each wait for a partition that is intact on the other.
func TestRefillAcrossPartitions(t *testing.T) {
	tier.Need(t, tier.Long) // one case of TestRandomDamageIsRefilled runs without it
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Stores: 2, Configure: func(cfg *node.Config) {
			cfg.Failover = node.Failover{Mode: options.AmongStores, JournalFileSize: 2 << 20}
		}})
		put := kv.Command{Op: kv.OpPut, Key: "k", Value: []byte(markedValue(0))}
		if _, err := c.Node(c.Leader("p2")).Apply(t.Context(), "p2", put); err != nil {
			t.Fatal(err)
		}
		c.putMarked(0, 2)
		c.killTogether()
		c.harmEntry("a", 0, flipBit)
		second, err := filepath.Rel(c.Config("b").Stores[0].Path, c.Config("b").Stores[1].Path)
		if err != nil {
			t.Fatal(err)
		}
		c.corrupt("b", corruptible{glob: second + "/raft/p2/wal/*.wal", marker: entryMarker(0)}, flipBit)
		c.startTogether("a", "b")
		c.wantMarked(2, "a", "b")
	})
}

func TestRefillWithTLS(t *testing.T) {
	tier.Need(t, tier.Long) // one case of TestRandomDamageIsRefilled runs without it
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c, _, _ := secureCluster(t, func(*node.Config) {})
		c.putMarked(0, 3)
		c.killTogether()
		path := c.corrupt("a", corruptible{glob: activeSegment.glob, marker: entryMarker(0)}, flipBit)
		c.harmEntry("b", 1, flipBit)
		c.startTogether("a", "b")
		c.wantMarked(3, "a", "b")
		c.wantEvidence("a", path)
	})
}

// TestRefillWaitsForTheLastCopy loses an entry that only one other server has. Whatever the damaged server knows about
// it, it must not form a majority with the third.
func TestRefillWaitsForTheLastCopy(t *testing.T) {
	t.Parallel()
	for name, how := range map[string]harm{"flipped": flipBit, "truncated": truncateAt} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{})
				c.putMarked(0, 1)
				c.Stop("c")
				c.putMarked(1, 3)
				c.killTogether()
				path := c.corrupt("a", corruptible{glob: activeSegment.glob, marker: entryMarker(2)}, how)
				c.Start("c")
				c.wantPending("a", path)
				c.harmEntry("b", 1, flipBit) // only a has this one now
				c.startTogether("a", "b")
				c.wantMarked(3, "a", "b", "c")
			})
		})
	}
}

// TestRefillNeedsTheSameLineage offers a damaged server the log of a recovered cluster, which may reuse its terms.
func TestRefillNeedsTheSameLineage(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		c.putMarked(0, 2)
		c.killTogether()
		c.harmEntry("a", 0, flipBit)
		c.putPeers("c", fmt.Sprintf("[%q]", c.servers[2].Address))
		c.Start("c")
		c.wantMarked(2, "c")
		if _, err := c.TryStart("a"); err == nil || !strings.Contains(err.Error(), "different bootstraps or recoveries") {
			t.Errorf("the start returned %v", err)
		}
	})
}

// TestProcedureAfterRefusedRepair follows the error of two servers that have lost the ends of their logs.
func TestProcedureAfterRefusedRepair(t *testing.T) {
	tier.Need(t, tier.Long) // one case of TestRandomDamageIsRefilled runs without it
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		c.putMarked(0, 3)
		c.killTogether()
		c.Start("c")
		for _, name := range []string{"a", "b"} {
			c.harmEntry(name, 1, truncateAt)
			_, err := c.TryStart(name)
			if err == nil || !strings.Contains(err.Error(), "operator recover") || strings.Contains(err.Error(), "reset-server") {
				t.Fatalf("the start returned %v", err)
			}
			t.Log(err)
		}
		c.Stop("c")
		c.putPeers("c", fmt.Sprintf("[%q]", c.servers[2].Address))
		c.Config("a").RepairWait = time.Minute
		waiting := make(chan error)
		go func() { // a server that only supplies entries must not count as running, which would prevent the recovery
			_, err := c.TryStart("a")
			waiting <- err
		}()
		time.Sleep(time.Second)
		c.Start("c")
		if err := <-waiting; err == nil || !strings.Contains(err.Error(), "reset-server") {
			t.Errorf("after the recovery, the start returned %v", err)
		}
		c.wantMarked(3, "c")
	})
}

// TestRefillWhileDisabled follows the error of servers that may not repair themselves, and have no leader to change that.
func TestRefillWhileDisabled(t *testing.T) {
	tier.Need(t, tier.Long) // one case of TestRandomDamageIsRefilled runs without it
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		c.setSetting(settings.AutoRepair, "false")
		c.putMarked(0, 3)
		c.killTogether()
		c.Start("c")
		c.harmEntry("a", 1, flipBit)
		allow := filepath.Join(c.Config("a").Stores[0].Path, "allow-repair")
		if _, err := c.TryStart("a"); err == nil || !strings.Contains(err.Error(), allow) {
			t.Fatalf("the start returned %v", err)
		}
		if err := os.WriteFile(allow, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		c.Start("a")
		c.wantMarked(3, "a")
		if _, err := os.Stat(allow); err == nil {
			t.Errorf("%s allows another repair", allow)
		}
	})
}

// TestRefillFromNewerSnapshot repairs a server whose whole log the only other one has compacted, in a later term.
func TestRefillFromNewerSnapshot(t *testing.T) {
	tier.Need(t, tier.Long) // one case of TestRandomDamageIsRefilled runs without it
	t.Parallel()
	for _, backend := range []string{"wal", "boltdb"} {
		t.Run(backend, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{Configure: func(cfg *node.Config) {
					snapshotEvery(1)(cfg)
					cfg.RaftLogStore.Backend = backend
				}})
				c.putMarked(0, 2)
				bad := c.Leader("default")
				c.Kill(bad)
				c.putMarked(2, 30)
				c.Kill(c.Leader("default"))
				c.harmEntry(bad, 0, zeroBlock)
				c.Start(bad)
				c.wantMarked(30, bad)
			})
		})
	}
}

// TestRefillKeepsTheJournal damages the last entry on a data disk that has missed an election.
func TestRefillKeepsTheJournal(t *testing.T) {
	tier.Need(t, tier.Long) // one case of TestRandomDamageIsRefilled runs without it
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Side: true})
		c.putMarked(0, 2)
		away := c.Leader("default")
		bad := c.Follower("default")
		c.Data(bad).Freeze()
		c.Kill(away)
		c.putMarked(2, 4)
		c.killTogether(bad)
		c.harmEntry(bad, 1, flipBit)
		c.startTogether(bad, away)
		c.wantMarked(4, bad, away) // the later values were only in the journal
	})
}

// TestRefillOnASlowFullDisk copies local entries for longer than a supplier waits for a request, and fits only in place of
// earlier evidence.
func TestRefillOnASlowFullDisk(t *testing.T) {
	tier.Need(t, tier.Long) // one case of TestRandomDamageIsRefilled runs without it
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		opts, free := small(Options{})
		c := New(t, opts)
		c.putMarked(0, 20)
		c.killTogether()
		c.Start("b")
		c.harmEntry("a", 18, flipBit)
		store := c.Config("a").Stores[0].Path
		kept := filepath.Join(store, "corrupt", "19990101T000000.000Z-default", "raft.db")
		if err := errors.Join(os.MkdirAll(filepath.Dir(kept), 0o700), os.WriteFile(kept, make([]byte, 8<<20), 0o600)); err != nil {
			t.Fatal(err)
		}
		ample := free.Swap(1 << 20)
		segments, _ := filepath.Glob(filepath.Join(store, activeSegment.glob))
		defer iohook.Install(segments[0], func(iohook.Call) error {
			if _, err := os.Stat(kept); err != nil && free.Load() != ample {
				time.Sleep(2 * time.Second)
			}
			return nil
		})()
		c.Start("a")
		free.Store(ample)
		c.wantMarked(20, "a")
	})
}
