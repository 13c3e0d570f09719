// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs && long

package fault

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/faultdisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/judge"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
)

// stage implements judge.Cluster with real processes, for the verbs that cells and most pairs use.
type stage struct {
	es      *engines
	damaged baddisk.Damages

	mu      sync.Mutex
	restart map[string]func() // by stopped server
}

func (s *stage) Begin(e schedule.Event) (end func()) {
	var err error
	switch e.Verb {
	case schedule.Stop:
		s.stop(e, syscall.SIGTERM)
		return func() { s.start(e.On) }
	case schedule.Kill:
		s.stop(e, syscall.SIGKILL)
		return func() { s.start(e.On) }
	case schedule.Cut:
		return schedule.OnEach(s.engines(e.On), func(from *engine) func() { return from.drop(1, s.engines(e.To)...) })
	case schedule.AwaitWrite:
		poll(e.Time, s.acceptsWrite)
	case schedule.PowerCut:
		s.cutPower()
		return func() { s.start(e.On) }
	case schedule.Disk:
		return s.impair(s.es.named(e.On[0]), e.Disks[0], e.Fault)
	case schedule.Start:
		s.start(e.On)
	case schedule.Preload:
		for _, server := range s.engines(e.On) {
			err = errors.Join(err, s.preload(server))
		}
	case schedule.Snapshot:
		err = s.snapshot()
	case schedule.Damage:
		err = s.damage(s.es.named(e.On[0]), e)
	case schedule.RestoreFiles:
		err = s.damaged.Restore()
	case schedule.Settle: // the judge waits for a healthy status
	default:
		err = errors.ErrUnsupported
	}
	if err != nil {
		s.es.Fail("%v: %v", e, err)
	}
	return nil
}

func (s *stage) Resolve(name, partition string) schedule.Names {
	if name != schedule.Leader {
		return s.es.names()
	}
	leaders := health.Judge(s.Observe(), time.Now()).Leaders
	return schedule.Names{cmp.Or(leaders[partition], s.es.all[0].name)}
}

// Tidy has nothing to do, because only the judge writes.
func (s *stage) Tidy() {}

func (s *stage) Servers() (all []judge.Server) {
	for _, e := range s.es.servers() {
		all = append(all, judge.Server{Name: e.name, Dirs: e.dirs()})
	}
	return all
}

// dirs returns the directory that the engine is configured with on each disk.
func (e *engine) dirs() map[baddisk.Disk]string {
	dirs := map[baddisk.Disk]string{baddisk.Data: e.storeDir("default"), baddisk.Side: e.side}
	if len(e.in.partitions) > 1 {
		dirs[baddisk.Side] = e.storeDir(e.in.partitions[1])
	}
	return dirs
}

func (s *stage) Observe() (all []health.Node) {
	for _, e := range s.es.servers() {
		all = append(all, e.observe())
	}
	return all
}

func (e *engine) observe() health.Node {
	ctx, cancel := context.WithTimeout(context.Background(), 500*time.Millisecond)
	defer cancel()
	report, err := e.api.Stores(ctx)
	if err == nil {
		return health.Node{Name: e.name, Engine: health.Running, Report: &report}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return health.Node{Name: e.name, Engine: health.Exited, Reason: e.mu.lastExit}
}

func (s *stage) Put(ctx context.Context, server, partition, key, value string) error {
	ctx, cancel := context.WithTimeout(ctx, processRequestTime)
	defer cancel()
	return s.es.named(server).api.Put(ctx, key, []byte(value), api.Write{Partition: partition})
}

func (s *stage) List(ctx context.Context, server, partition, prefix string) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(ctx, processRequestTime)
	defer cancel()
	pairs, _, err := s.es.named(server).api.List(ctx, prefix, api.Read{Partition: partition, Consistency: api.Stale})
	values := map[string]string{}
	for _, p := range pairs {
		values[p.Key] = string(p.Value)
	}
	return values, err
}

// snapshot causes the cluster's first snapshots.
func (s *stage) snapshot() error {
	running := s.running()
	for i := range snapshotThreshold {
		if err := s.Put(context.Background(), running[0].name, "default", "padding", fmt.Sprint(i)); err != nil {
			return err
		}
	}
	lacksSnapshot := func(e *engine) bool {
		found, _ := filepath.Glob(filepath.Join(e.raftDir("default"), "snapshots", "*", "meta.crc")) // the pattern is valid
		return len(found) == 0
	}
	if !poll(processWriteTime, func() bool { return !slices.ContainsFunc(running, lacksSnapshot) }) {
		return errors.New("a server has taken no snapshot")
	}
	return nil
}

func (s *stage) engines(names schedule.Names) (all []*engine) {
	for _, name := range names {
		all = append(all, s.es.named(name))
	}
	return all
}

func (s *stage) running() []*engine {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.es.servers()), func(e *engine) bool { return s.restart[e.name] != nil })
}

func (s *stage) acceptsWrite() bool {
	return slices.ContainsFunc(s.running(), func(e *engine) bool {
		return s.Put(context.Background(), e.name, "default", "padding", time.Now().String()) == nil
	})
}

// stop also upgrades a server that runs a release. A timed stop does not wait for the exit, which a hung disk prevents.
func (s *stage) stop(event schedule.Event, signal syscall.Signal) {
	for _, e := range s.engines(event.On) {
		e.reconfigure(func(o *engineOptions) { o.binary = "" })
		s.signal(e, signal)
		if event.For == 0 {
			s.awaitExit(e)
		}
	}
}

func (s *stage) signal(e *engine, signal syscall.Signal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.restart[e.name] == nil {
		s.restart[e.name] = s.es.down(signal, e)
	}
}

func (s *stage) awaitExit(e *engine) {
	if !poll(processConvergeTime, func() bool { return e.current() == nil }) {
		s.es.Fail("%s does not exit", e.name)
	}
}

func (s *stage) cutPower() {
	for _, e := range s.es.servers() {
		s.signal(e, syscall.SIGKILL)
	}
	var err error
	for _, d := range s.es.devices {
		err = errors.Join(err, d.CutPower())
	}
	for _, e := range s.es.servers() {
		s.awaitExit(e)
	}
	for _, d := range s.es.devices {
		fault := d.Fault()
		err = errors.Join(err, d.PowerOn(), d.Set(fault))
	}
	if err != nil {
		s.es.Fail("cutting the power: %v", err)
	}
}

func (s *stage) start(servers schedule.Names) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range servers {
		if restart := s.restart[name]; restart != nil {
			delete(s.restart, name)
			restart()
		}
	}
}

// preload starts the process of a stopped server, and suspends it once it has opened its partitions. On a busy machine, that
// can take longer than the other servers wait for it. The server counts as stopped until start resumes it.
func (s *stage) preload(e *engine) error {
	if slices.Contains(s.running(), e) {
		return fmt.Errorf("%s is not stopped", e.name)
	}
	s.start(schedule.Names{e.name})
	opened := func() bool {
		report := e.observe().Report
		return report != nil && len(report.Partitions()) == len(s.es.partitions)
	}
	if !poll(processConvergeTime, opened) {
		return fmt.Errorf("%s has not opened its partitions", e.name)
	}
	e.signal(syscall.SIGSTOP)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.restart[e.name] = func() { e.signal(syscall.SIGCONT) }
	return nil
}

// impair cannot see the engine's calls. A fault without an effect fails rule 3 instead.
func (s *stage) impair(e *engine, d baddisk.Disk, f baddisk.Fault) (end func()) {
	if f != baddisk.Stall {
		return e.impair(d, f, baddisk.SlowFlush)
	}
	e.addDiskFaults(1)
	return s.es.impair(e.point(d), faultdisk.Fault{Stall: true}) // a frozen file system would keep a killed process through a power cut
}

func (s *stage) damage(e *engine, how schedule.Event) error {
	e.addDiskFaults(1) // the four rules judge its exits
	// Each append moves bbolt's last page, so the damage could otherwise hit only outdated copies of it.
	e.signal(syscall.SIGSTOP)
	defer e.signal(syscall.SIGCONT)
	done, err := how.Damage(e.dirs())
	s.damaged = append(s.damaged, done...)
	return err
}
