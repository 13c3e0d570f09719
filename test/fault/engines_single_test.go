// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs && long

package fault

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/chance"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/faultdisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/judge"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
)

// shortMaxSync is the value of storage.max_sync_duration during faults that must last longer than that setting.
const shortMaxSync = 10 * time.Second

// single is a fault that runs alone in a healthy cluster, so that the judge knows what to expect.
type single struct {
	name, phase string
	possible    bool
	run         func(*rand.Rand)
}

// singleFaults runs one such fault, or all of the phase that -phase names.
func (es *engines) singleFaults(rnd *rand.Rand) {
	devices, network := len(es.devices) > 0, es.network != nil
	all := slices.DeleteFunc([]single{
		{baddisk.AllSlow, "lasting", devices, es.slowAll},
		{"all data disks hang", "lasting", devices, es.stallAll},
		{"all processes paused", "lasting", true, es.pauseAll},
		{"the leader's large packets are lost", "lasting", network, es.atLeader((*engine).dropLarge)},
		{"the leader's port is blocked", "lasting", network, es.atLeader((*engine).firewall)},
		{"files of a running server are damaged", "damage", true, func(rnd *rand.Rand) { es.damageServer(rnd, false) }},
		{"files of a stopped server are damaged", "damage", true, func(rnd *rand.Rand) { es.damageServer(rnd, true) }},
	}, func(s single) bool { return !s.possible || *onlyPhase != "" && s.phase != *onlyPhase })
	if all = chance.Shuffled(rnd, all); *onlyPhase == "" {
		all = all[:1]
	}
	for _, s := range all {
		es.awaitPartitions("all servers vote", processConvergeTime, es.sameVoters)
		es.await("the cluster is healthy", processConvergeTime, es.becomeHealthy)
		if es.stuck.Load() {
			return
		}
		for _, e := range es.servers() {
			e.forgive()
		}
		es.Note("alone: %s", s.name)
		es.Count("alone: " + s.name)
		s.run(rnd)
	}
}

// becomeHealthy returns nil if the cluster is healthy. Otherwise it removes the one problem that the load causes on purpose,
// and that no node may resolve without an operator.
func (es *engines) becomeHealthy(context.Context) error {
	err := judge.Healthy(es.claims().Nodes[:len(es.servers())])
	if err != nil {
		es.load.Load().DeregisterUnpermitted()
	}
	return err
}

// forgive keeps earlier disk faults from excusing an exit.
func (e *engine) forgive() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.mu.well = time.Time{}
}

func (es *engines) claims() *judge.Claims {
	c := &judge.Claims{Journal: es.Journal, Partitions: es.partitions}
	for _, e := range es.all {
		c.Nodes = append(c.Nodes, &judge.Claimant{Name: e.name, Client: e == es.client(), API: e.api, Endpoint: e.endpoint(), Member: func() bool { return true }})
		e.mu.Lock()
		c.Bound = max(c.Bound, judge.ClaimTime*time.Duration(e.mu.options.multiplier))
		e.mu.Unlock()
	}
	return c
}

// endure judges readiness and health for the given minimum duration, and then until some server accepts writes.
func (es *engines) endure(least time.Duration) {
	var judging sync.WaitGroup
	stop := make(chan struct{})
	judging.Go(func() { es.claims().Judge(stop) })
	time.Sleep(least)
	turn := 0
	es.awaitPartitions("a write succeeds during the fault", processWriteTime, func(ctx context.Context, partition string) error {
		turn++
		return es.servers()[turn%len(es.servers())].api.Put(ctx, judge.ProbeKey, make([]byte, judge.ClaimSize), api.Write{Partition: partition})
	})
	close(stop)
	judging.Wait()
}

// anyLeader returns the leader of a partition.
func (es *engines) anyLeader(rnd *rand.Rand) *engine {
	found := es.all[0]
	partition := chance.Pick(rnd, es.partitions...)
	es.await("there is a leader", processWriteTime, func(ctx context.Context) error {
		leader, _ := es.all[0].leader(ctx, partition)
		if leader == nil {
			return errors.New(partition + " has no leader")
		}
		found = leader
		return nil
	})
	return found
}

func (es *engines) atLeader(begin func(*engine) (end func())) func(*rand.Rand) {
	return func(rnd *rand.Rand) {
		defer begin(es.anyLeader(rnd))()
		es.endure(judge.ClaimTime + judge.RequestTime)
	}
}

// maxAnsweredFlush limits the flush time of real devices, so that a write can be answered within its 7 seconds. A write waits
// for two syncs, and a sync on a busy file system can take as long as six flushes.
const maxAnsweredFlush = 400 * time.Millisecond

// slowAll requires writes on slow disks, also after the leader is killed. Elections are counted only in virtual
// time, because a busy machine causes some too.
func (es *engines) slowAll(rnd *rand.Rand) {
	leader := es.anyLeader(rnd)
	flush := min(baddisk.DrawFlushTime(rnd), maxAnsweredFlush)
	defer schedule.OnEach(es.servers(), func(e *engine) func() { return es.drag(flush, e.data, e.side) })()
	es.endure(judge.RequestTime)
	es.Note("%s is killed", leader.name)
	defer es.down(syscall.SIGKILL, leader)()
	es.endure(0)
}

// shortenMaxSync lowers storage.max_sync_duration until restore is called.
func (es *engines) shortenMaxSync() (restore func()) {
	es.set(settings.MaxSyncDuration, shortMaxSync.String())
	es.awaitWrites("")
	return func() { es.set(settings.MaxSyncDuration, maxSyncDuration.String()) }
}

// stallAll requires writes, and no exit, while all data disks hang for longer than the limit.
func (es *engines) stallAll(*rand.Rand) {
	defer es.shortenMaxSync()()
	defer schedule.OnEach(es.servers(), func(e *engine) func() { return es.impair(e.data, faultdisk.Fault{Stall: true}) })()
	es.endure(2 * shortMaxSync)
}

// pauseAll requires that no engine blames its disks for a pause that is longer than the limit.
func (es *engines) pauseAll(*rand.Rand) {
	defer es.shortenMaxSync()()
	resume := schedule.OnEach(es.all, (*engine).pause)
	time.Sleep(shortMaxSync + 2*time.Second)
	resume()
	es.awaitWrites("")
}

// damageServer damages files of one server, which must become a healthy member again.
func (es *engines) damageServer(rnd *rand.Rand, stopped bool) {
	e, start := chance.Pick(rnd, es.anyLeader(rnd), chance.Pick(rnd, es.servers()...)), func() {}
	if stopped {
		start = es.down(chance.Pick(rnd, syscall.SIGTERM, syscall.SIGKILL), e)
		if !poll(processConvergeTime, func() bool { return e.current() == nil }) {
			es.Fail("%s does not exit", e.name)
		}
	}
	e.damage(rnd)
	start()
	es.set(settings.ScrubInterval, scrubInterval.String())
	es.endure(2 * scrubInterval)
	e.install("") // a start reads the files that the scrubber does not
	es.awaitPartitions("all servers vote", processConvergeTime, es.sameVoters)
	es.awaitWrites("")
	e.mu.Lock()
	defer e.mu.Unlock()
	e.mu.damaged = nil
}

func (e *engine) isDamaged() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.mu.damaged) > 0
}

func (e *engine) damage(rnd *rand.Rand) {
	e.mu.Lock()
	defer e.mu.Unlock()
	done, err := baddisk.DamageAny(rnd, e.dirs()[baddisk.Data], e.dirs()[baddisk.Side])
	e.in.Note("%s: DAMAGE to %v", e.name, done)
	e.mu.damaged = append(e.mu.damaged, done...)
	if err != nil {
		e.in.Fail("%s: %v", e.name, err)
	}
}
