// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs && long

package fault

import (
	"bytes"
	"context"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/chance"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/faultdisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
)

// kinds are the faults of processes. Those that continue in the background stop with ctx.
func (es *engines) kinds(ctx context.Context) []kind {
	type fault func(rnd *rand.Rand, e, other *engine) (end func())
	var kinds []kind
	add := func(name string, weight int, begin fault) {
		kinds = append(kinds, kind{name, weight, func(rnd *rand.Rand, a, b string) func() func() {
			own := rand.New(rand.NewPCG(rnd.Uint64(), 0))
			return func() func() { return begin(own, es.named(a), es.named(b)) }
		}})
	}
	one := func(begin func(*engine) func()) fault {
		return func(_ *rand.Rand, e, _ *engine) func() { return begin(e) }
	}
	background := func(run func(*engine, context.Context, *rand.Rand)) fault {
		return func(rnd *rand.Rand, e, _ *engine) func() {
			es.background.Go(func() { run(e, ctx, rnd) })
			return func() {}
		}
	}
	add("process killed", 5, one(func(e *engine) func() { return es.down(syscall.SIGKILL, e) }))
	add("all processes killed", 1, one(func(*engine) func() { return es.down(syscall.SIGKILL, es.all...) }))
	add("graceful stop", 3, one(func(e *engine) func() { return es.down(syscall.SIGTERM, e) }))
	add("process paused", 5, one((*engine).pause))
	add("leadership transfer", 4, background((*engine).takeLeadership))
	add("log conversion", 5, background((*engine).convert))
	add("kill at the next snapshot", 4, background((*engine).killDuringSnapshot))
	add("client node paused", 1, one(func(*engine) func() { return es.client().pause() }))
	add("client node stopped", 2, func(rnd *rand.Rand, _, _ *engine) func() {
		return es.down(chance.Pick(rnd, syscall.SIGKILL, syscall.SIGTERM), es.client())
	})
	add("all processes paused", 1, one(func(*engine) func() { return schedule.OnEach(es.all, (*engine).pause) }))
	add("careless client", 3, background((*engine).overload))
	add("careless client at the client node", 1, background(func(_ *engine, ctx context.Context, rnd *rand.Rand) { es.client().overload(ctx, rnd) }))
	if es.released == "" { // the settings need the latest format level
		add("rate limit", 4, background((*engine).limitRate))
	}
	add("leave", 3, one(func(e *engine) func() { return es.down(syscall.SIGINT, e) }))
	add("raft_multiplier changed", 3, func(rnd *rand.Rand, e, _ *engine) func() {
		e.reconfigure(func(o *engineOptions) { o.multiplier = chance.Pick(rnd, 1, 2, 5, 10) })
		return es.down(syscall.SIGTERM, e)
	})
	for _, k := range baddisk.Kinds() {
		if k.Everywhere || !es.supports(k.Fault) { // singleFaults has those of all servers
			continue
		}
		add(k.String(), k.Weight(), func(rnd *rand.Rand, e, _ *engine) func() {
			flush := baddisk.DrawFlushTime(rnd)
			return schedule.OnEach(k.Disks, func(d baddisk.Disk) func() { return e.impair(d, k.Fault, flush) })
		})
	}
	if len(es.devices) > 0 {
		add("reads and writes hang", 2, background((*engine).stall))
	}
	if es.network != nil {
		add("large packets are lost", 2, one((*engine).dropLarge))
		add("inbound connections are blocked", 2, one((*engine).firewall))
		add("server isolated", 3, one(func(e *engine) func() { return e.drop(1, es.all...) }))
		add("server cut from other servers", 3, one(func(e *engine) func() { return e.drop(1, es.servers()...) }))
		add("client node isolated", 1, one(func(*engine) func() { return es.client().drop(1, es.all...) }))
		add("packet loss", 2, one(func(e *engine) func() { return e.drop(0.1, es.all...) }))
		add("link cut", 2, func(_ *rand.Rand, e, other *engine) func() { return e.drop(1, other) })
		add("link cut one way", 2, func(_ *rand.Rand, e, other *engine) func() { return es.network.Drop(e.namespace, other.namespace, 1) })
		add("leader paused and isolated", 4, background((*engine).pauseAndIsolateLeader))
	}
	return kinds
}

// down signals processes and keeps them from restarting.
func (es *engines) down(s syscall.Signal, all ...*engine) (end func()) {
	for _, e := range all {
		e.addDownFaults(1)
		e.signal(s)
	}
	return func() {
		for _, e := range all {
			e.addDownFaults(-1)
		}
	}
}

// drop drops packets to and from other nodes.
func (e *engine) drop(probability float64, others ...*engine) (end func()) {
	end = func() {}
	for _, o := range others {
		end = schedule.Both(end, schedule.Both(e.in.network.Drop(e.namespace, o.namespace, probability), e.in.network.Drop(o.namespace, e.namespace, probability)))
	}
	return end
}

// dropLarge drops the node's outbound packets above 1,500 bytes.
func (e *engine) dropLarge() (end func()) {
	return schedule.OnEach(e.in.all, func(o *engine) func() { return e.in.network.DropLarge(e.namespace, o.namespace, 1500) })
}

// firewall closes the node's server port for all others.
func (e *engine) firewall() (end func()) {
	return schedule.OnEach(e.in.all, func(o *engine) func() { return e.in.network.Firewall(o.namespace, e.namespace, 8300) })
}

// impair gives a device a fault, which replaces any that it has.
func (es *engines) impair(point string, f faultdisk.Fault) (end func()) {
	set := func(f faultdisk.Fault) {
		if err := es.devices[point].Set(f); err != nil {
			es.Fail("%s: %v", point, err)
		}
	}
	set(f)
	return func() { set(faultdisk.Fault{}) }
}

// drag delays each flush of the given devices. Slow flushes do not excuse an engine's exit.
func (es *engines) drag(flush time.Duration, points ...string) (end func()) {
	es.Note("flushes take %v", flush)
	return schedule.OnEach(points, func(point string) func() { return es.impair(point, faultdisk.Fault{FlushDelay: flush}) })
}

// stall blocks reads and writes of the data disk. It ends on its own timer instead of by the schedule, because a fault that
// freezes or fills the same disk blocks the schedule until the stall ends.
func (e *engine) stall(ctx context.Context, rnd *rand.Rand) {
	e.addDiskFaults(1)
	defer e.addDiskFaults(-1)
	defer e.in.impair(e.data, faultdisk.Fault{Stall: true})()
	sleepUnlessDone(ctx, chance.UpTo(rnd, 20*time.Second))
}

// leader returns the leader of a partition as e knows it, or nil, and e's own server ID.
func (e *engine) leader(ctx context.Context, partition string) (leader *engine, id string) {
	c, err := e.api.RaftConfiguration(ctx, partition)
	if err != nil {
		return nil, ""
	}
	for _, s := range c.Servers {
		if s.Leader {
			leader = e.in.named(s.Node)
		}
		if s.Node == e.name {
			id = s.ID
		}
	}
	return leader, id
}

// takeLeadership requests a transfer to e, which the leader may refuse.
func (e *engine) takeLeadership(ctx context.Context, rnd *rand.Rand) {
	partition := chance.Pick(rnd, e.in.partitions...)
	if leader, id := e.leader(ctx, partition); leader != nil && leader != e {
		err := leader.api.TransferLeader(ctx, partition, id)
		e.in.Note("transfer of %s from %s to %s: %v", partition, leader.name, e.name, err)
		if err == nil {
			e.in.Count("leadership transfers completed")
		}
	}
}

// pauseAndIsolateLeader resumes a leader with queued requests while it cannot learn that it has been replaced.
func (e *engine) pauseAndIsolateLeader(ctx context.Context, rnd *rand.Rand) {
	leader, _ := e.leader(ctx, chance.Pick(rnd, e.in.partitions...))
	if leader == nil {
		return
	}
	e.in.Note("%s: paused and isolated", leader.name)
	resume, reconnect := leader.pause(), leader.drop(1, e.in.servers()...)
	sleepUnlessDone(ctx, 2*time.Second+chance.UpTo(rnd, 10*time.Second))
	resume()
	e.in.Note("%s: resumed", leader.name)
	sleepUnlessDone(ctx, time.Second+chance.UpTo(rnd, 5*time.Second))
	reconnect()
	e.in.Note("%s: reconnected", leader.name)
}

func sleepUnlessDone(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// convert restarts the server with the other log backend. Usually it kills the server during the conversion, and
// sometimes it then returns to the first backend.
func (e *engine) convert(ctx context.Context, rnd *rand.Rand) {
	flip := func(o *engineOptions) { o.boltdb = !o.boltdb }
	e.reconfigure(flip)
	e.signal(chance.Pick(rnd, syscall.SIGTERM, syscall.SIGKILL))
	dir := e.raftDir(chance.Pick(rnd, e.in.partitions...))
	if chance.OneIn(rnd, 4) || !e.awaitCreation(ctx, dir, chance.Pick(rnd, "converting", "conversion.json")) {
		return
	}
	time.Sleep(chance.UpTo(rnd, chance.Pick(rnd, time.Millisecond, 20*time.Millisecond)))
	e.killDuring("a log conversion", filepath.Join(dir, "conver*"))
	if chance.OneIn(rnd, 3) {
		e.reconfigure(flip)
	}
}

// killDuringSnapshot kills the server when it next writes or receives a raft snapshot.
func (e *engine) killDuringSnapshot(ctx context.Context, rnd *rand.Rand) {
	dir := filepath.Join(e.raftDir(e.in.partitions[0]), "snapshots")
	if e.awaitCreation(ctx, dir, ".tmp") {
		time.Sleep(chance.UpTo(rnd, 2*time.Millisecond))
		e.killDuring("a snapshot", filepath.Join(dir, "*.tmp"))
	}
}

// killDuring kills the process, and counts the kill if the temporary files of an operation exist.
func (e *engine) killDuring(operation, pattern string) {
	e.signal(syscall.SIGKILL)
	left, _ := filepath.Glob(pattern) // the pattern is valid
	e.in.Note("%s: killed during %s, leaving %v", e.name, operation, left)
	if len(left) > 0 {
		e.in.Count("kills during " + operation)
	}
}

// awaitCreation reports whether a file whose name contains part appears in dir before ctx is done.
func (e *engine) awaitCreation(ctx context.Context, dir, part string) bool {
	fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	if err != nil {
		e.in.Fail("watching %s: %v", dir, err)
		return false
	}
	events := os.NewFile(uintptr(fd), dir)
	defer context.AfterFunc(ctx, func() { _ = events.SetReadDeadline(time.Now()) })()
	// Closing an inotify descriptor takes milliseconds, during which the operation would finish.
	defer e.in.background.Go(func() { _ = events.Close() })
	if _, err := unix.InotifyAddWatch(fd, dir, unix.IN_CREATE|unix.IN_MOVED_TO); err != nil {
		e.in.Fail("watching %s: %v", dir, err)
		return false
	}
	for b := make([]byte, 4096); ; {
		n, err := events.Read(b)
		if err != nil || bytes.Contains(b[:n], []byte(part)) {
			return err == nil
		}
	}
}

// upgrade continues the rolling upgrade after the first server, with one rollback, and raises the format level.
// The steps are spread over the time of the faults, which ends with ctx.
func (es *engines) upgrade(ctx context.Context) {
	pause := func() { sleepUnlessDone(ctx, realTime/time.Duration(2*len(es.all)+4)) }
	for _, binary := range []string{"", es.released} {
		pause()
		es.all[1].install(binary)
	}
	for _, e := range slices.Concat(es.servers()[2:], []*engine{es.all[1], es.client()}) {
		pause()
		e.install("")
	}
	es.raiseLevel()
	es.Count("upgrades from the release")
	if ctx.Err() == nil {
		es.Count("upgrades completed during faults")
	}
}
