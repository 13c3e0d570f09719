// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package baddisk

import (
	"context"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// A Server is a name and the directories that the engine is configured with.
type Server struct {
	Name string
	Dirs map[Disk]string
}

// A Cluster is three running servers with the backend and the failover mode of a cell, and default raft timing. An engine
// that exits is started again, as by a host agent. Put and Observe are called concurrently with all methods.
type Cluster interface {
	Servers() []Server
	// Observe returns what `holdfast status` learns from the agents and engines.
	Observe() []health.Node
	Set(ctx context.Context, setting, value string) error
	Put(ctx context.Context, server, partition, key, value string) error
	// List returns the keys and values in a server's own state.
	List(ctx context.Context, server, partition string) (map[string]string, error)
	// Snapshot makes the running servers take a snapshot of the default partition, and compact its log so far that a
	// stopped server needs that snapshot.
	Snapshot() error

	// Stop stops a server gracefully. Start does not wait for it.
	Stop(server string)
	Start(server string)
	// CutPower stops all servers at once, and discards what they have not flushed.
	CutPower()
	// Impair begins one of the DiskFaults. A Stall may overlap with another fault. end reports whether the fault has
	// affected a call.
	Impair(server string, d Disk, f Fault) (end func() (felt bool))
	// Damage calls change, which modifies the files of a server.
	Damage(server string, f Fault, change func())
}

const (
	// scrubInterval replaces the default of a day, which only delays the discovery of damage.
	scrubInterval = 4 * time.Second
	// lateReturn is how long after the others the witness starts. They could elect a leader meanwhile.
	lateReturn = 3 * time.Second
	// beyondMaxSync is longer than the default of storage.max_sync_duration.
	beyondMaxSync = 45 * time.Second
)

// A run is the state of one cell.
type run struct {
	Cell
	t                     testing.TB
	cluster               Cluster
	limits                Limits
	rnd                   *rand.Rand
	victim, peer, witness Server
	writes                *writes
	status                *status
	undo                  map[File]func() error // puts a damaged file back
}

// Run takes a cluster through a cell, and fails the test for each rule that is broken.
func Run(t testing.TB, cell Cell, cluster Cluster, limits Limits) {
	r := &run{Cell: cell, t: t, cluster: cluster, limits: limits, rnd: rand.New(rand.NewPCG(cell.seed(), 0))}
	r.undo = map[File]func() error{}
	r.status = newStatus(cluster)
	r.castServers()
	r.writes = newWrites(cluster, r.witness.Name, cell.Partitions())
	defer r.writes.stop()
	r.fillFiles()

	r.writes.start(0)
	endFailover := r.beginFailover()
	endFault := r.beginDiskFault()
	if r.PowerCut {
		r.cutPower(endFailover)
	} else {
		r.damageFiles()
		if r.PeerBehind {
			r.start(r.peer)
		}
		r.watch(outageLimit + time.Second)
		endFailover()
	}
	r.judgeNaming()
	r.watch(r.faultTime())
	endFault()
	if r.needsOperator() {
		r.cluster.Stop(r.victim.Name)
		r.must(r.undo[r.File]())
		r.start(r.victim)
	}
	r.start(r.peer)

	recovered := r.judgeRecovery()
	r.judgeOutage(r.writes.stop())
	r.judgeBlame()
	r.judgeKeys(recovered, r.victim, r.peer, r.witness)
	if recovered {
		r.judgeTolerance()
	}
}

func (r *run) note(format string, args ...any) {
	r.t.Helper()
	r.t.Logf(time.Now().Format("04:05.000 ")+format, args...)
}

// must ends a cell whose situation or fault could not be brought about.
func (r *run) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatalf("setup: %v", err)
	}
}

func (r *run) start(s Server) { r.cluster.Start(s.Name) }

func (r *run) castServers() {
	r.must(r.await(r.limits.Recovery, r.status.healthy))
	servers := r.cluster.Servers()
	leader := slices.IndexFunc(servers, func(s Server) bool { return s.Name == r.status.verdict.Leaders["default"] })
	r.victim = servers[leader]
	r.peer = servers[(leader+1)%len(servers)]
	r.witness = servers[(leader+2)%len(servers)]
	if r.Role == Follower {
		r.victim, r.witness = r.witness, r.victim
	}
	r.note("the victim is %s, the peer %s, and the witness %s", r.victim.Name, r.peer.Name, r.witness.Name)
}

// fillFiles leaves acknowledged keys in a snapshot, and others only in the log.
func (r *run) fillFiles() {
	if r.Fault.Damages() || r.PeerDamaged {
		r.must(r.cluster.Set(r.t.Context(), kv.SettingScrubInterval, scrubInterval.String()))
	}
	r.mark("entry-in-a-snapshot")
	if r.PeerBehind {
		r.cluster.Stop(r.peer.Name)
	}
	r.must(r.cluster.Snapshot())
	if r.PeerDown {
		r.cluster.Stop(r.peer.Name)
	}
	if r.File == closedSegment {
		r.mark(closedMarker)
		for range 9 { // segments have 1 MiB
			r.pad(120 << 10)
		}
	}
	r.mark(otherMarker)
	r.mark(logMarker)
	r.watch(time.Second) // for the files that are written in the background
	r.must(r.checkFileKinds())
	r.status.forget()
}

// mark writes an entry that shares no block with the next one.
func (r *run) mark(marker string) {
	r.must(r.writes.put(r.t.Context(), "default", marker))
	r.pad(blockSize)
}

func (r *run) pad(size int) {
	r.must(r.cluster.Put(r.t.Context(), r.witness.Name, "default", "padding", strings.Repeat("x", size)))
}

// checkFileKinds keeps the list of files complete. Empty files are locks.
func (r *run) checkFileKinds() (unknown error) {
	for _, dir := range []string{filepath.Join(r.victim.Dirs[Data], "raft"), filepath.Join(r.victim.Dirs[Side], "side")} {
		_ = filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error { // files may disappear meanwhile
			_, known := KindOf(strings.TrimSuffix(path, ".new"))
			if err == nil && !known && !info.IsDir() && info.Size() > 0 {
				unknown = errors.New("add the kind of " + path + " to baddisk.Files")
			}
			return nil
		})
	}
	return unknown
}

func (r *run) impair(d Disk, f Fault) (end func()) {
	r.note("%s begins on %s", f, r.victim.Dirs[d])
	r.status.faulty[r.victim.Dirs[d]] = true
	lift := r.cluster.Impair(r.victim.Name, d, f)
	return func() {
		r.note("%s ends", f)
		if !lift() {
			r.t.Errorf("no effect: the fault %s has affected no call on the %s disk", f, d)
		}
	}
}

func (r *run) beginFailover() (end func()) {
	if !r.Failover {
		return func() {}
	}
	thaw := r.impair(Data, Stall)
	r.status.stalled = r.victim.Dirs[Data]
	r.watch(pollInterval)
	r.mark(journalMarker)
	r.watch(pollInterval)
	return func() {
		thaw()
		if r.Fault.Delays() || r.Fault.Blocks() { // a failover is also how status reports these
			r.status.stalled = ""
		}
	}
}

func (r *run) beginDiskFault() (end func()) {
	if r.Fault.Damages() {
		return func() {}
	}
	return r.impair(r.Disk, r.Fault)
}

// faultTime is how long the fault goes on after it has been noticed. An outage must not end merely because the fault does.
func (r *run) faultTime() time.Duration {
	switch {
	case r.Fault.Blocks() && r.Disk == Data && !r.PowerCut && !r.Failover:
		return beyondMaxSync
	case r.Fault.Damages() && (!r.PeerDown || r.PeerBehind || r.PowerCut) && !r.needsOperator(): // all are up, and damage does not end
		return 0
	case r.PowerCut:
		return voterWait + outageLimit + time.Second
	}
	return 2 * outageLimit
}

func (r *run) damageFiles() {
	if r.Fault.Damages() {
		file := r.File
		if file == journal && !r.Failover {
			file.marker = "" // it has only a header
		}
		r.damage(r.victim, file, r.Fault)
	}
	if r.PeerDamaged {
		log := lastSegment
		if r.Backend == BoltDB {
			log = database
		}
		log.marker = otherMarker
		r.damage(r.peer, log, FlippedBit)
	}
}

func (r *run) damage(s Server, file File, f Fault) {
	r.status.faulty[s.Dirs[file.Disk]] = true
	r.cluster.Damage(s.Name, f, func() {
		path, content, err := file.find(s.Dirs[file.Disk])
		r.must(err)
		r.undo[file] = func() error { return os.WriteFile(path, content, 0o600) }
		for _, h := range file.harms(r.rnd, f, content) {
			r.note("%s: %v", path, h)
			r.must(h.ApplyTo(path))
		}
	})
}

// cutPower gives the victim and the peer the chance to elect a leader that lacks acknowledged writes.
func (r *run) cutPower(endFailover func()) {
	if !r.Fault.Damages() {
		r.watch(outageLimit + time.Second)
	}
	longest := r.writes.stop()
	if !r.lacksMajority() {
		r.judgeOutage(longest)
	}
	r.note("the power is cut")
	r.cluster.CutPower()
	endFailover()
	r.damageFiles()
	r.start(r.victim)
	r.start(r.peer)
	r.watch(lateReturn)
	r.note("the witness starts")
	r.start(r.witness)
	r.writes.start(voterWait)
}

const pollInterval = 500 * time.Millisecond

// watch reads the status for some time.
func (r *run) watch(d time.Duration) {
	interval := pollInterval
	if r.Fault == Pauses && r.status.stalled != "" { // a side disk is reported only while its pause holds up a write
		interval = PauseTime / 10
	}
	for end := time.Now().Add(d); time.Now().Before(end); {
		time.Sleep(interval)
		r.status.read(r.note)
	}
}

// await reads the status until check passes, or returns its last error.
func (r *run) await(limit time.Duration, check func() error) error {
	for end := time.Now().Add(limit); ; r.watch(pollInterval) {
		err := check()
		if err == nil || time.Now().After(end) {
			return err
		}
	}
}
