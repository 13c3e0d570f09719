// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
)

// A machine keeps an engine running on two devices, as a host agent does. It implements node.Disks.
type machine struct {
	*disks
	in      *sweptCluster
	name    string
	devices map[baddisk.Disk]*device
	offline bool // guarded by whileStill

	cancel     context.CancelCauseFunc // nil while halted
	supervisor sync.WaitGroup
	engine     atomic.Pointer[node.Node] // nil unless it serves
	raft       atomic.Pointer[raft.Raft] // of the default partition
	lastExit   atomic.Pointer[error]
}

// The reasons for a halt.
var (
	errStopRequested = errors.New("the engine is stopped")
	errPowerCut      = errors.New("the power is cut")
	errDiscarded     = errors.New("the test has ended")
)

// These values match those of the host agent in hostagent/supervise.
var restartBackoff = retry.Backoff{Min: 200 * time.Millisecond, Max: 10 * time.Second}

const agentStopTime = 8 * time.Second

func newMachine(s *sweptCluster, name string, volatile bool) *machine {
	return &machine{disks: s.c.nodes[name].disks, in: s, name: name, devices: map[baddisk.Disk]*device{
		baddisk.Data: newDevice(s.c.tb, s.c.Data(name), volatile),
		baddisk.Side: newDevice(s.c.tb, s.c.Side(name), volatile),
	}}
}

// FS implements node.Disks. The devices are below vfs.OS.
func (m *machine) FS(string) vfs.FS { return vfs.OS{} }

// Size replaces statfs.
func (m *machine) Size(dir string) (total, free int64, err error) {
	for _, d := range m.devices {
		if d.disk == m.of(dir) {
			return deviceBytes, d.free(), nil
		}
	}
	return 0, 0, errors.New("no device holds " + dir)
}

func (m *machine) observe() health.Node {
	if n := m.engine.Load(); n != nil {
		return health.Node{Name: m.name, Engine: health.Running, Report: new(n.Stores())}
	}
	if exit := m.lastExit.Load(); exit != nil {
		return health.Node{Name: m.name, Engine: health.Exited, Reason: (*exit).Error()}
	}
	return health.Node{Name: m.name, Engine: health.Stopped}
}

func (m *machine) start() {
	if m.cancel != nil {
		return
	}
	ctx, cancel := context.WithCancelCause(context.Background())
	m.cancel = cancel
	m.supervisor.Go(func() {
		for exits := 1; ctx.Err() == nil; exits++ {
			m.runProcess(ctx)
			select {
			case <-time.After(restartBackoff.Delay(exits)):
			case <-ctx.Done():
			}
		}
	})
}

func (m *machine) halt(cause error) {
	if m.cancel == nil {
		return
	}
	m.cancel(cause)
	m.supervisor.Wait()
	m.cancel = nil
	m.lastExit.Store(nil)
}

// runProcess runs one engine until it exits or the machine is halted.
func (m *machine) runProcess(ctx context.Context) {
	cfg := *m.in.c.Config(m.name)
	cfg.Disks = m
	cfg.Logger = raftFinder{cfg.Logger, &m.raft}
	starting, abort := context.WithCancel(context.Background())
	defer abort()
	defer context.AfterFunc(ctx, abort)()
	n, err := node.Start(starting, cfg)
	if err == nil {
		m.engine.Store(n)
		select {
		case <-n.Done():
			err = n.Wait()
		case <-ctx.Done():
		}
		m.engine.Store(nil)
	}
	cause := context.Cause(ctx)
	if cause == nil {
		m.in.c.tb.Logf("%s %s exits: %v", time.Now().Format("04:05.000"), m.name, err)
		m.lastExit.Store(&err)
	}
	graceful := errors.Is(cause, errStopRequested) || errors.Is(err, vfs.ErrCorrupt) // as in package daemon
	if n != nil && graceful && shutDown(n) == nil {
		return
	}
	m.kill(n, cause)
}

func shutDown(n *node.Node) error {
	ctx, cancel := context.WithTimeout(context.Background(), agentStopTime)
	defer cancel()
	return n.Shutdown(ctx)
}

// kill ends a process, whose engine is nil if it has failed to start. Goroutines cannot be killed, so they are shut down
// without a network, and the files are then put back as they were. That also releases their locks.
func (m *machine) kill(n *node.Node, cause error) {
	images := map[*device]image{}
	m.in.whileStill(func() {
		m.in.connect(m, false)
		for _, d := range m.devices {
			if !errors.Is(cause, errDiscarded) {
				images[d] = d.remains(errors.Is(cause, errPowerCut))
			}
		}
		for _, d := range m.devices {
			d.detach()
		}
	})
	if n != nil {
		_ = shutDown(n) // a real process would be gone in any case
	}
	time.Sleep(100 * time.Millisecond) // for the calls that were blocked
	m.in.whileStill(func() {
		for d, files := range images {
			d.attach(files)
		}
		m.in.connect(m, true)
	})
}

// raftFinder obtains the raft of the default partition, which a node does not expose, from the arguments of its log lines.
type raftFinder struct {
	hclog.Logger
	found *atomic.Pointer[raft.Raft]
}

func (l raftFinder) Named(name string) hclog.Logger { return raftFinder{l.Logger.Named(name), l.found} }

func (l raftFinder) With(args ...any) hclog.Logger {
	if slices.Contains(args, "p2") {
		return l.Logger.With(args...)
	}
	return raftFinder{l.Logger.With(args...), l.found}
}

func (l raftFinder) Info(msg string, args ...any) {
	for _, arg := range args {
		if r, ok := arg.(*raft.Raft); ok {
			l.found.Store(r)
		}
	}
	l.Logger.Info(msg, args...)
}
