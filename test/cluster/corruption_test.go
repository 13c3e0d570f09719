// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/iohook"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// A harm corrupts a file in place, at or around an offset.
type harm func(f *os.File, at, size int64) error

func flipBit(f *os.File, at, _ int64) error {
	var b [1]byte
	if _, err := f.ReadAt(b[:], at); err != nil {
		return err
	}
	b[0] ^= 8
	_, err := f.WriteAt(b[:], at)
	return err
}

func zeroBlock(f *os.File, at, size int64) error {
	at &^= 4095
	_, err := f.WriteAt(make([]byte, min(4096, size-at)), at)
	return err
}

func truncateAt(f *os.File, at, _ int64) error { return f.Truncate(at) }

// A corruptible describes a kind of file and the position in it to damage.
type corruptible struct {
	name    string
	backend string // empty for both
	glob    string // relative to the store, or to the side disk if onSide is set
	onSide  bool
	oldest  bool   // pick the oldest file with the marker instead of the newest
	marker  string // every occurrence is damaged, at its last byte
}

var (
	closedSegment = corruptible{name: "closed segment", backend: "wal", glob: "raft/default/wal/*.wal", marker: "balance=1"}
	activeSegment = corruptible{name: "active segment", backend: "wal", glob: "raft/default/wal/*.wal", marker: "recent=1"}
	snapshotState = corruptible{name: "snapshot", glob: "raft/default/snapshots/*[0-9]/state.bin", marker: "balance=1"}
	lineageFile   = corruptible{name: "lineage", glob: "raft/default/lineage.json", marker: `"record":{"i`}
	identityFile  = corruptible{name: "identity", glob: "holdfast-store.json", marker: "node-"}
	journalFile   = corruptible{name: "journal", glob: "side/*/default/*.jnl", onSide: true, oldest: true, marker: "node-"}

	corruptibles = []corruptible{
		closedSegment, activeSegment, snapshotState, lineageFile, identityFile, journalFile,
		{name: "wal metadata", backend: "wal", glob: "raft/default/wal/wal-meta.db", marker: "BaseIndex"},
		{name: "entry in boltdb", backend: "boltdb", glob: "raft/default/raft.db", marker: "recent=1"},
		{name: "older snapshot", glob: snapshotState.glob, oldest: true, marker: "HFKVSNAP"},
		{name: "snapshot metadata", glob: "raft/default/snapshots/*[0-9]/meta.json", marker: `"ID":"a`},
		{name: "snapshot checksum", glob: "raft/default/snapshots/*[0-9]/meta.crc", marker: "crc32c"},
		{name: "fence", glob: "raft/default/fence", marker: "HFFENCE"},
		{name: "failover record", glob: "raft/default/failover.json", marker: `"log":"`},
	}
)

// corrupt damages a file of a node, and returns its path.
func (c *Cluster) corrupt(name string, file corruptible, how harm) string {
	c.tb.Helper()
	dir := c.Config(name).Stores[0].Path
	if file.onSide {
		dir = c.Config(name).Failover.Path
	}
	paths, _ := filepath.Glob(filepath.Join(dir, file.glob))
	paths = slices.DeleteFunc(paths, func(path string) bool {
		data, _ := os.ReadFile(path)
		return !bytes.Contains(data, []byte(file.marker))
	})
	if len(paths) == 0 {
		c.tb.Fatalf("%s has no file %s with %q", dir, file.glob, file.marker)
	}
	slices.SortFunc(paths, func(a, b string) int { // numbers in names have no leading zeros
		if len(a) != len(b) {
			return len(a) - len(b)
		}
		return strings.Compare(a, b)
	})
	path := paths[len(paths)-1]
	if file.oldest {
		path = paths[0]
	}
	data, err := os.ReadFile(path)
	if err != nil {
		c.tb.Fatal(err)
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		c.tb.Fatal(err)
	}
	for rest := data; bytes.Contains(rest, []byte(file.marker)); {
		rest, _, _ = bytes.CutLast(rest, []byte(file.marker))
		err = errors.Join(err, how(f, int64(len(rest)+len(file.marker)-1), int64(len(data))))
	}
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		c.tb.Fatal(err)
	}
	return path
}

func (c *Cluster) setSetting(name, value string) {
	c.tb.Helper()
	cmd := kv.Command{Op: kv.OpSettings, Settings: map[string]*string{name: &value}}
	if res, err := c.Node(c.Leader("default")).Apply(c.tb.Context(), "default", cmd); err != nil || !res.OK {
		c.tb.Fatalf("setting %s: %+v, %v", name, res, err)
	}
}

// snapshotEvery makes a node take a snapshot after 20 entries, and keep some entries before it.
func snapshotEvery(trailing uint64) func(*node.Config) {
	return func(cfg *node.Config) {
		cfg.Timing.SnapshotInterval, cfg.Timing.SnapshotThreshold, cfg.Timing.TrailingLogs = 200*time.Millisecond, 20, trailing
		cfg.Timing.SettleFor = 500 * time.Millisecond
	}
}

// fillFiles writes an old and a recent value. With snapshotEvery, the old value is in two snapshots and also in the log
// after them.
func (c *Cluster) fillFiles() {
	c.tb.Helper()
	leader := c.Leader("default")
	c.Put(leader, "account", "balance=1000")
	for range 2 {
		for range 20 {
			c.Put(leader, "filler", "x")
		}
		time.Sleep(time.Second) // for the snapshot, in virtual time
	}
	c.Put(leader, "account", "balance=1000")
	for range 3 { // closes a segment
		c.Put(leader, "filler", strings.Repeat("x", 360<<10))
	}
	c.Put(leader, "recent", "recent=1000")
	for range 3 { // the last block of the log could be an incomplete write
		c.Put(leader, "filler", strings.Repeat("x", 4<<10))
	}
	time.Sleep(time.Second)
}

func (c *Cluster) integrity(name string) *api.Integrity {
	return c.Node(name).Stores().Stores[0].Integrity
}

// supervise starts a node again if it has stopped for a repair, as the daemon does.
func (c *Cluster) supervise(name string) error {
	c.tb.Helper()
	if n := c.nodes[name].node; n != nil {
		select {
		case <-n.Done():
			if err := n.Wait(); !errors.Is(err, vfs.ErrCorrupt) {
				c.tb.Fatalf("node %s failed: %v", name, err)
			}
			c.Stop(name)
		default:
			return nil
		}
	}
	_, err := c.TryStart(name)
	if err != nil && !errors.Is(err, node.ErrRepairPending) {
		c.tb.Fatalf("starting node %s: %v", name, err)
	}
	if err != nil {
		time.Sleep(500 * time.Millisecond)
	}
	return err
}

// awaitRepair waits until the named nodes have preserved their corrupt files as evidence, completed a clean scrub and
// become ready, and all servers are voters.
func (c *Cluster) awaitRepair(names ...string) {
	c.tb.Helper()
	since := time.Now()
	for _, name := range names {
		Eventually(c.tb, "the repair of "+name, func() error {
			if err := c.supervise(name); err != nil {
				return err
			}
			if s := c.integrity(name); len(s.Damage) > 0 || len(s.Evidence) == 0 || !s.LastScrub.After(since) {
				return fmt.Errorf("%+v", s)
			}
			if voters := c.voters(name); len(strings.Fields(voters)) != len(c.names) {
				return fmt.Errorf("the voters are %s", voters)
			}
			return c.Node(name).Ready()
		})
	}
}

// wantIntact checks that all servers have the values of fillFiles and equal data, and that a repaired one can restart
// and replace another.
func (c *Cluster) wantIntact(repaired string) {
	c.tb.Helper()
	c.hashEvery("100ms")
	c.awaitEqualHashes()
	voters := c.voters(repaired)
	c.Stop(repaired)
	c.Start(repaired)
	for _, name := range c.names {
		if old, recent := c.Get(name, "account", node.Stale), c.Get(name, "recent", node.Stale); old != "balance=1000" || recent != "recent=1000" {
			c.tb.Errorf("node %s has %q and %q", name, old, recent)
		}
	}
	if now := c.voters(repaired); now != voters {
		c.tb.Errorf("the restart needed another repair: the voters changed from %s to %s", voters, now)
	}
	if len(c.names) > 1 {
		c.Stop(c.names[(slices.Index(c.names, repaired)+1)%len(c.names)])
	}
	c.Put(repaired, "after", "v")
}

// wantEvidence checks that a node has preserved a corrupt file with the same base name as path.
func (c *Cluster) wantEvidence(name, path string) {
	c.tb.Helper()
	found := false
	for _, dir := range append(c.integrity(name).Evidence, c.Config(name).Failover.Path) {
		_ = filepath.WalkDir(dir, func(kept string, _ os.DirEntry, _ error) error {
			found = found || filepath.Base(kept) == filepath.Base(path) && strings.Contains(kept, "corrupt")
			return nil
		})
	}
	if !found {
		c.tb.Errorf("%s is not kept in %v", path, c.integrity(name).Evidence)
	}
}

// TestCorruptFile damages every kind of file in every way, while the server runs and while it is stopped. The server's role
// and its log backend alternate. The short form has one case for each kind of repair.
func TestCorruptFile(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	harms := map[string]harm{"flipped": flipBit, "zeroed": zeroBlock, "truncated": truncateAt}
	short := []string{
		"closed segment/running/flipped", "entry in boltdb/running/flipped", "lineage/running/zeroed", "identity/running/truncated", "fence/running/flipped",
		"active segment/stopped/zeroed", "snapshot metadata/stopped/truncated",
	}
	for i, file := range corruptibles {
		for j, when := range []string{"running", "stopped"} {
			for k, how := range []string{"flipped", "zeroed", "truncated"} {
				name := file.name + "/" + when + "/" + how
				if !tier.Has(tier.Long) && !slices.Contains(short, name) {
					continue
				}
				role, backend := []string{"leader", "follower"}[(i+j+k)%2], cmp.Or(file.backend, []string{"wal", "boltdb"}[(j+k/2)%2])
				t.Run(name+"/"+role+"/"+backend, func(t *testing.T) {
					t.Parallel()
					virtual.Test(t, func(t *testing.T) { corruptFile(t, file, harms[how], when == "running", role == "leader", backend) })
				})
			}
		}
	}
}

func corruptFile(t *testing.T, file corruptible, how harm, running, leads bool, backend string) {
	c := New(t, Options{Side: true, Configure: func(cfg *node.Config) {
		snapshotEvery(1000)(cfg)
		cfg.RaftLogStore.Backend = backend
	}})
	c.fillFiles()
	c.setSetting(settings.ScrubInterval, "2s")
	bad := c.Follower("default")
	if leads {
		bad = c.Leader("default")
	}
	Eventually(t, "the setting to be cached, which replaces the identity file", func() error {
		id, err := store.Read(c.Config(bad).Stores[0].Path)
		if err == nil && id.Settings[settings.ScrubInterval] == "" {
			return fmt.Errorf("it has %v", id.Settings)
		}
		return err
	})
	if !running {
		c.Stop(bad)
	}
	path := c.corrupt(bad, file, how)
	if !running && file == identityFile { // the store's owner cannot be determined
		if _, err := c.TryStart(bad); err == nil || !strings.Contains(err.Error(), path) {
			t.Errorf("the start returned %v, which does not name %s", err, path)
		}
		return
	}
	if !running && file == journalFile { // the journal holds no needed entries after a clean stop
		Eventually(t, "failover, or an error that names "+path, func() error {
			if err := c.supervise(bad); err != nil {
				return err
			}
			if f := c.Node(bad).Stores().Stores[0].Failover; f.Off != "" && !strings.Contains(f.Sides[0].Error, path) {
				return fmt.Errorf("%+v", f)
			}
			return nil
		})
	} else {
		c.awaitRepair(bad)
		c.wantEvidence(bad, path)
	}
	c.wantIntact(bad)
}

// TestLostLastWrite makes an acknowledged write look incomplete on one of the two servers that have it, and then restarts
// all servers. In each case, at(n) waits until n heartbeat timeouts have passed since the damaged server was started.
func TestLostLastWrite(t *testing.T) {
	t.Parallel()
	for name, restart := range map[string]func(c *Cluster, at func(heartbeats int), bad, good, away string){
		"the other copy returns last": func(c *Cluster, at func(int), bad, good, away string) {
			c.Start(away)
			at(0)
			c.Start(bad)
			at(4)
			c.Start(good)
		},
		"the other copy responds, and is away when the third server returns": func(c *Cluster, at func(int), bad, good, away string) {
			c.Start(good)
			at(0)
			c.Start(bad)
			at(4)
			c.Kill(good)
			at(6)
			c.Start(away)
			at(10)
			c.Start(good)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{})
				c.hashEvery("0s")
				away := c.Follower("default")
				c.Stop(away)
				bad, good := c.Follower("default"), c.Leader("default")
				value := strings.Repeat("x", 8<<10) + "recent=1000" + strings.Repeat("x", 8<<10)
				c.Put(good, "k", value)
				c.Kill(bad)
				c.Kill(good)
				c.corrupt(bad, activeSegment, zeroBlock)
				if err := os.Remove(filepath.Join(c.Config(bad).Stores[0].Path, "raft/default/wal/durable-end")); err != nil { // its index is not synced
					t.Fatal(err)
				}
				started := sync.OnceValue(time.Now)
				restart(c, func(n int) { time.Sleep(time.Until(started().Add(time.Duration(n) * virtualTiming.HeartbeatTimeout))) }, bad, good, away)
				if c.Get(bad, "k", node.Consistent) != value {
					t.Error("the acknowledged write was lost")
				}
			})
		})
	}
}

// TestCorruptEntryIsNotReplicated damages an entry on the leader that a stopped follower still needs. No scrub finds it.
func TestCorruptEntryIsNotReplicated(t *testing.T) {
	t.Parallel()
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart=", restart), func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{Configure: func(cfg *node.Config) {
					cfg.Timing.SettleFor, cfg.RaftLogStore.DisableLogCache = time.Second, true
				}})
				c.setSetting(settings.ScrubInterval, "0s")
				away := c.Follower("default")
				c.Stop(away)
				c.fillFiles()
				bad := c.Leader("default")
				if restart {
					c.Stop(bad)
				}
				path := c.corrupt(bad, closedSegment, flipBit)
				if restart {
					c.Start(bad)
					c.wantEvidence(bad, path)
				}
				c.Start(away)
				c.Leader("default")
				if got := c.Get(away, "account", node.Consistent); got != "balance=1000" {
					t.Errorf("a consistent read returned %q", got)
				}
				Eventually(t, "the follower to catch up", c.Node(away).Ready)
				c.setSetting(settings.ScrubInterval, "1s")
				c.awaitRepair(bad)
				if !slices.Contains(strings.Fields(c.voters(bad)), bad) {
					t.Errorf("the voters are %s", c.voters(bad))
				}
				c.wantIntact(bad)
			})
		})
	}
}

// wantPending checks that a stopped node refuses to start while its repair is pending, that its data stays in place,
// and that the other nodes report the corrupt file.
func (c *Cluster) wantPending(name, path string) {
	c.tb.Helper()
	if _, err := c.TryStart(name); !errors.Is(err, node.ErrRepairPending) || !errors.Is(err, vfs.ErrCorrupt) || !strings.Contains(err.Error(), path) {
		c.tb.Fatalf("the start of %s returned %v", name, err)
	}
	if _, err := os.Stat(path); err != nil {
		c.tb.Error(err)
	}
	for _, other := range c.names {
		if n := c.nodes[other].node; n != nil && !namesFile(n, "other", path) {
			c.tb.Errorf("node %s reports %v", other, n.Stores().Problems)
		}
	}
}

func namesFile(n *node.Node, kind, path string) bool {
	return slices.ContainsFunc(n.Stores().Problems, func(p api.Problem) bool { return p.Kind == kind && strings.Contains(p.String(), path) })
}

// TestCorruptSnapshotOnLeader damages the snapshot that a lagging follower needs. Without repairs, another server must lead.
func TestCorruptSnapshotOnLeader(t *testing.T) {
	t.Parallel()
	for _, autoRepair := range []string{"true", "false"} {
		t.Run("auto_repair="+autoRepair, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{Configure: snapshotEvery(1)})
				c.setSetting(settings.ScrubInterval, "0s")
				c.setSetting(settings.AutoRepair, autoRepair)
				away := c.Follower("default")
				c.Stop(away)
				c.fillFiles()
				bad := c.Leader("default")
				path := c.corrupt(bad, snapshotState, flipBit)
				Eventually(t, "the follower to catch up", c.Start(away).Ready)
				if leader := c.Leader("default"); (leader == bad) != (autoRepair == "true") {
					t.Errorf("%s leads, and %s has the corrupt file", leader, bad)
				}
				if autoRepair == "false" {
					if s := c.integrity(bad); s.Repair != api.RepairDisabled || !namesFile(c.Node(bad), "file_corrupt", path) {
						t.Errorf("the status is %+v", s)
					}
					c.setSetting(settings.AutoRepair, "true")
				}
				c.setSetting(settings.ScrubInterval, "1s")
				c.awaitRepair(bad)
				c.wantEvidence(bad, path)
				c.wantIntact(bad)
			})
		})
	}
}

// corruptBeyondRepair stops a node and damages the file with its term and vote, which no other server can supply.
func (c *Cluster) corruptBeyondRepair(name string) string {
	c.tb.Helper()
	c.Stop(name)
	return c.corrupt(name, corruptible{glob: "raft/default/wal/wal-meta.db", marker: "CurrentTerm"}, flipBit)
}

// corruptSnapshot stops a node and damages a snapshot that its log cannot replace.
func (c *Cluster) corruptSnapshot(name string) string {
	c.tb.Helper()
	c.Stop(name)
	return c.corrupt(name, snapshotState, flipBit)
}

func compactedCluster(t *testing.T, opts Options) *Cluster {
	t.Helper()
	configure := opts.Configure
	opts.Configure = func(cfg *node.Config) {
		if snapshotEvery(1)(cfg); configure != nil {
			configure(cfg)
		}
	}
	c := New(t, opts)
	c.setSetting(settings.ScrubInterval, "1s")
	c.fillFiles()
	return c
}

func TestTwoCorruptServersOfThree(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := compactedCluster(t, Options{})
		a, b := c.corruptBeyondRepair("a"), c.corruptBeyondRepair("b")
		for range 2 { // the first time, c may still be the leader
			c.wantPending("a", a)
			c.wantPending("b", b)
			time.Sleep(2 * time.Second)
		}
	})
}

func TestCorruptServersRejoinInTurn(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := compactedCluster(t, Options{Servers: 5, Configure: func(cfg *node.Config) { cfg.Timing.SettleFor = 5 * time.Second }})
		c.corruptBeyondRepair("a")
		b := c.corruptBeyondRepair("b")
		c.Put(c.Leader("default"), "k", "v")
		Eventually(t, "the first server to start", func() error { return c.supervise("a") })
		c.wantPending("b", b)
		c.awaitRepair("b", "a")
		c.wantIntact("a")
	})
}

// TestRepairIsRefused checks the cases that need an operator. The files stay in place.
func TestRepairIsRefused(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	refused := func(c *Cluster, path, why string) {
		c.tb.Helper()
		if _, err := c.TryStart("a"); !errors.Is(err, node.ErrLogDamaged) || errors.Is(err, node.ErrRepairPending) ||
			!strings.Contains(err.Error(), path) || !strings.Contains(err.Error(), why) {
			c.tb.Fatalf("the start returned %v", err)
		}
		if _, err := os.Stat(path); err != nil {
			c.tb.Error(err)
		}
	}
	for name, test := range map[string]func(*testing.T){
		"single server": func(t *testing.T) {
			c := compactedCluster(t, Options{Servers: 1})
			c.corrupt("a", activeSegment, flipBit)
			c.awaitRepair("a") // the server repairs its log from its state in memory
			refused(c, c.corruptSnapshot("a"), "no other server")
		},
		"disabled": func(t *testing.T) {
			c := compactedCluster(t, Options{})
			path := c.corruptSnapshot("a")
			c.setSetting(settings.AutoRepair, "false")
			refused(c, path, settings.AutoRepair)
			c.setSetting(settings.AutoRepair, "true")
			c.awaitRepair("a")
		},
		"recurring": func(t *testing.T) {
			c := compactedCluster(t, Options{})
			evidence := filepath.Join(c.Config("a").Stores[0].Path, "corrupt")
			for i := range 16 {
				if err := os.MkdirAll(filepath.Join(evidence, fmt.Sprint(i)), 0o700); err != nil {
					t.Fatal(err)
				}
			}
			const why = "keeps corrupting files"
			c.corrupt("a", lineageFile, flipBit)
			Eventually(t, "the running server to refuse", func() error {
				if s := c.integrity("a"); !strings.Contains(s.RepairReason, why) {
					return fmt.Errorf("%+v", s)
				}
				return nil
			})
			refused(c, c.corruptSnapshot("a"), why)
			if err := os.RemoveAll(evidence); err != nil {
				t.Fatal(err)
			}
			c.awaitRepair("a")
		},
		"full disk": func(t *testing.T) {
			opts, free := small(Options{})
			c := compactedCluster(t, opts)
			path := c.corruptSnapshot("a")
			free.Store(1 << 10)
			refused(c, path, "too little free space")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, test)
		})
	}
}

// failingRenames makes the n-th directory rename fail, as if the server had crashed before it.
type failingRenames struct {
	node.Disks
	left *int
}

var errCrashed = errors.New("crashed")

func (d failingRenames) RenameDir(from, to string) error {
	if *d.left--; *d.left == 0 {
		return errCrashed
	}
	return os.Rename(from, to)
}

func TestInterruptedRepair(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	for _, step := range []int{1, 2} { // the journal, then the partition
		t.Run(fmt.Sprint(step), func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := compactedCluster(t, Options{Side: true, Configure: func(cfg *node.Config) { cfg.Disks = failingRenames{cfg.Disks, &step} }})
				path := c.corruptBeyondRepair("a")
				c.Put(c.Leader("default"), "k", "v")
				if _, err := c.TryStart("a"); !errors.Is(err, errCrashed) {
					t.Fatalf("the start returned %v", err)
				}
				c.awaitRepair("a")
				c.wantEvidence("a", path)
				if f := c.Node("a").Stores().Stores[0].Failover; f.Off != "" {
					t.Errorf("the new log has no failover: %+v", f)
				}
				c.wantIntact("a")
			})
		})
	}
}

func TestRepairOfSecondStore(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := compactedCluster(t, Options{Stores: 2, Configure: func(cfg *node.Config) {
			cfg.Failover = node.Failover{Mode: options.AmongStores, JournalFileSize: 2 << 20}
		}})
		c.Stop("a")
		if err := os.Truncate(filepath.Join(c.Config("a").Stores[1].Path, "raft/p2/lineage.json"), 10); err != nil {
			t.Fatal(err)
		}
		c.Leader("p2")
		Eventually(t, "the second partition to rejoin", func() error {
			return c.supervise("a")
		})
		Eventually(t, "the node to be ready", c.Node("a").Ready)
		if s := c.Node("a").Stores().Stores; len(s[0].Integrity.Evidence) != 0 || len(s[1].Integrity.Evidence) != 1 || c.voters("a") != "a b c" {
			t.Errorf("the stores have %+v and %+v, and the first has the voters %s", s[0].Integrity, s[1].Integrity, c.voters("a"))
		}
	})
}

func TestRepairWithTLSAndACLs(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c, ca, _ := secureCluster(t, snapshotEvery(1))
		c.setSetting(settings.ScrubInterval, "1s")
		c.setSetting(settings.ACL, "true")
		c.setSetting(settings.ACLDefault, "deny")
		c.fillFiles()
		c.corrupt("b", activeSegment, flipBit)
		c.awaitRepair("b")
		c.corruptBeyondRepair("a")
		c.awaitRepair("a")
		if status, body := c.request(c.Node("a"), "GET", "/v1/kv/account?raw&stale", ""); status != 403 {
			t.Errorf("without a token, the repaired server responds with %d %s", status, body)
		}
		if s, err := ca.client("root", c).Stores(t.Context()); err != nil || s.Stores[0].Integrity.LastScrub.IsZero() {
			t.Errorf("the status is %+v, %v", s, err)
		}
		c.wantIntact("a")
	})
}

// TestScrubPausesWhileFailedOver also checks that the first scrub needs no setting.
func TestScrubPausesWhileFailedOver(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Side: true})
		leader, stalled := c.Leader("default"), c.Follower("default")
		c.Data(stalled).Freeze()
		c.Put(leader, "k", "v")
		time.Sleep(15 * time.Second)
		if c.integrity(leader).LastScrub.IsZero() || !c.integrity(stalled).LastScrub.IsZero() {
			t.Errorf("the leader has %+v, and the stalled server %+v", c.integrity(leader), c.integrity(stalled))
		}
		c.Thaw()
		Eventually(t, "the scrub", func() error {
			if s := c.integrity(stalled); s.LastScrub.IsZero() {
				return fmt.Errorf("%+v", s)
			}
			return nil
		})
	})
}

// TestMissingOrUnreadableFile deletes every kind of file that must exist, or gives it a bad sector.
func TestMissingOrUnreadableFile(t *testing.T) {
	t.Parallel()
	for _, file := range corruptibles {
		for _, fault := range []string{"deleted/running", "deleted/stopped", "unreadable/running", "unreadable/stopped"} {
			how, when, _ := strings.Cut(fault, "/")
			switch {
			case !tier.Has(tier.Long) && (file != lineageFile || fault != "deleted/stopped"):
			case how == "deleted" && file.name == "snapshot checksum": // earlier releases wrote none
			case when == "stopped" && file == identityFile: // it needs an operator
			default:
				t.Run(file.name+"/"+fault, func(t *testing.T) {
					t.Parallel()
					virtual.Test(t, func(t *testing.T) { loseFile(t, file, how == "deleted", when == "running") })
				})
			}
		}
	}
}

func loseFile(t *testing.T, file corruptible, deleted, running bool) {
	c := New(t, Options{Side: true, Configure: func(cfg *node.Config) {
		snapshotEvery(1000)(cfg)
		cfg.RaftLogStore.Backend = cmp.Or(file.backend, "wal")
	}})
	c.setSetting(settings.ScrubInterval, "2s")
	c.setSetting(settings.MaxSyncDuration, "5s") // for so long, a read that blocks writes is retried
	c.fillFiles()
	bad := c.Follower("default")
	if !running {
		c.Stop(bad)
	}
	var offsets []int64
	path := c.corrupt(bad, file, func(_ *os.File, at, _ int64) error {
		offsets = append(offsets, at)
		return nil
	})
	if !deleted {
		failReads(t, path, offsets)
	} else if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	since := time.Now()
	Eventually(t, "a complete scrub without findings", func() error {
		if err := c.supervise(bad); err != nil {
			return err
		}
		s := c.integrity(bad)
		if len(s.Damage) > 0 || s.LastScrub.Sub(since) < 2*time.Second || len(strings.Fields(c.voters(bad))) != len(c.names) {
			return fmt.Errorf("%+v", s)
		}
		return c.Node(bad).Ready()
	})
	c.wantIntact(bad)
}

// failReads makes some bytes of a file unreadable, but not those of a file that replaces it.
func failReads(t *testing.T, path string, offsets []int64) {
	held, err := os.Open(path) // so that no other file gets its inode
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = held.Close() })
	bad, err := held.Stat()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(iohook.Install(filepath.Dir(path), func(call iohook.Call) error {
		if call.Op != iohook.Read || !slices.ContainsFunc(offsets, func(at int64) bool { return call.Off <= at && at < call.Off+call.Len }) {
			return nil
		}
		if info, err := call.File.Stat(); err == nil && os.SameFile(info, bad) {
			return syscall.EIO
		}
		return nil
	}))
}

// A sole server cannot rejoin, so its start succeeds only if it repeats the read.
func TestOneFailedReadAtAStart(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1})
		c.Stop("a")
		var failed atomic.Bool
		t.Cleanup(iohook.Install(c.Config("a").Stores[0].Path, func(call iohook.Call) error {
			if call.Op == iohook.Read && filepath.Base(call.Path) == "lineage.json" && !failed.Swap(true) {
				return syscall.EIO
			}
			return nil
		}))
		c.Start("a")
		if !failed.Load() {
			t.Error("no read failed")
		}
	})
}
