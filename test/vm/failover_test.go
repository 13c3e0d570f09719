// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package vm

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// engineUnit is a unit that an operator might write by hand. Its cgroup has the io.max file that the walkthrough of WAL
// failover writes to.
const engineUnit = `[Unit]
Description=Holdfast engine
RequiresMountsFor=/data /side

[Service]
ExecStart=/usr/local/bin/holdfast start --store=path=/data/store --wal-failover=path=/side/wal
IOAccounting=yes
Restart=always
RestartSec=2

[Install]
WantedBy=multi-user.target
`

// TestFailover stalls the data disk of an engine in its own unit, as the walkthrough does, for less and for more than
// max_sync_duration.
func TestFailover(t *testing.T) {
	m := start(t, Config{Image: image(t), Name: "engine", Disks: []Disk{
		{Kind: NVMe, Serial: "data", Size: 10 * GiB},
		{Kind: NVMe, Serial: "side", Size: 25 * GiB},
	}})[0]
	uploadBinary(t, m)
	mount(t, m, "data", "ext4", "/data")
	mount(t, m, "side", "ext4", "/side")
	if err := m.SSH().Upload(t.Context(), "/etc/systemd/system/"+engineName, 0o644, strings.NewReader(engineUnit)); err != nil {
		t.Fatal(err)
	}
	sh(t, m, "sudo mkdir -p /data/store /side/wal && sudo systemctl daemon-reload && sudo systemctl start "+engineName)
	client, err := api.New(api.Config{Addresses: []string{"127.0.0.1:8500"}, DialContext: m.SSH().Dial})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	e := &engine{Client: client, machine: m, majMin: lsblkOf(t, m)["data"].MajMin}
	t.Cleanup(func() {
		if t.Failed() {
			e.explain(t)
		}
	})
	until(t, "it leads", func() bool { return e.leads(t) })
	// Emulated disks are slow, so raise the threshold to detect only the stall.
	e.set(t, "storage.wal_failover.unhealthy_op_threshold", "1s")
	until(t, "it writes to the data disk", func() bool { f := e.failover(t); return f.Active == "primary" && f.Off == "" })
	t.Run("short", func(t *testing.T) { testShortStall(t, e) })
	t.Run("outlasted", func(t *testing.T) { testOutlastedStall(t, e) })
	t.Run("long", func(t *testing.T) { testLongStall(t, e) })
}

const engineName = "holdfast-engine.service"

// engine is a client for the engine in the guest, tunneled through SSH.
type engine struct {
	*api.Client
	machine *Machine
	majMin  string // of its data disk
}

// explain logs diagnostics from the engine and from its machine. Each has its own timeout, because the engine may not
// respond.
func (e *engine) explain(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout) // the test's context is canceled
	defer cancel()
	s, err := e.Stores(ctx)
	t.Logf("the engine's stores: %+v, %v", s.Stores, err)
	ctx, cancel = context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	out, err := e.machine.SSH().Run(ctx, "sudo journalctl -u "+engineName+" --no-pager | tail -30; grep . /sys/fs/cgroup/system.slice/"+engineName+"/io.*")
	t.Logf("%s %v", out, err)
}

func (e *engine) leads(t *testing.T) bool {
	leader, err := e.StatusLeader(t.Context(), "")
	return err == nil && leader != ""
}

func (e *engine) set(t *testing.T, name, value string) {
	t.Helper()
	if err := e.SetSettings(t.Context(), map[string]*string{name: &value}); err != nil {
		t.Fatal(err)
	}
}

func (e *engine) failover(t *testing.T) api.Failover {
	t.Helper()
	s, err := e.Stores(t.Context())
	if err != nil || len(s.Stores) != 1 {
		t.Fatalf("stores %+v, %v", s.Stores, err)
	}
	return s.Stores[0].Failover
}

// all checks that every acknowledged key exists.
func (e *engine) all(t *testing.T, l *load) {
	t.Helper()
	keys, _, err := e.Keys(t.Context(), l.prefix, "", api.Read{})
	if err != nil || int64(len(keys)) < l.arrived.Load() {
		t.Errorf("%d of %d acknowledged keys exist, %v", len(keys), l.arrived.Load(), err)
	}
}

// testShortStall checks that the log fails over to the side disk, returns when the data disk recovers, and accepts
// writes throughout. With --wal-failover=disabled, it fails because no write completes during the stall.
func testShortStall(t *testing.T, e *engine) {
	before := e.failover(t)
	l := writes(t, e.Client, "short/")
	until(t, "writes arrive", func() bool { return l.arrived.Load() > 3 })
	stall(t, e.machine, engineName, e.majMin, true)
	until(t, "it writes to the side disk", func() bool { return e.failover(t).Active == "secondary" })
	during := l.arrived.Load()
	until(t, "writes arrive while the data disk is stalled", func() bool { return l.arrived.Load() > during+10 })
	if f := e.failover(t); f.Active != "secondary" {
		t.Errorf("the log left the side disk during the stall: %+v", f)
	}
	stall(t, e.machine, engineName, e.majMin, false)
	until(t, "it writes to the data disk again", func() bool { return e.failover(t).Active == "primary" })
	after := e.failover(t)
	if after.SwitchCount != before.SwitchCount+2 || after.SecondaryDurationNS <= before.SecondaryDurationNS {
		t.Errorf("after one stall: %+v, before it %+v", after, before)
	}
	if l.stop(); l.err != nil {
		t.Error(l.err)
	}
	t.Logf("%d writes, longest %s, %d switches, %s on the side disk", l.arrived.Load(), l.longest.Round(time.Millisecond),
		after.SwitchCount-before.SwitchCount, time.Duration(after.SecondaryDurationNS-before.SecondaryDurationNS).Round(time.Millisecond))
	e.all(t, l)
	if n := restarts(t, e.machine); n != "0" {
		t.Errorf("the engine was restarted %s times:\n%s", n, sh(t, e.machine, "sudo journalctl -u holdfast-engine --no-pager | tail -30"))
	}
}

// testOutlastedStall stalls the disk for twice max_sync_duration. No other server could take over, so the engine must
// keep committing on its side disk.
func testOutlastedStall(t *testing.T, e *engine) {
	const limit = 6 * time.Second
	e.set(t, "storage.max_sync_duration", limit.String())
	before := e.failover(t).SecondaryDurationNS
	l := writes(t, e.Client, "outlasted/")
	until(t, "writes arrive", func() bool { return l.arrived.Load() > 3 })
	stall(t, e.machine, engineName, e.majMin, true)
	until(t, "it stays on the side disk beyond the limit", func() bool { return time.Duration(e.failover(t).SecondaryDurationNS-before) > 2*limit })
	during := l.arrived.Load()
	until(t, "writes still arrive", func() bool { return l.arrived.Load() > during+10 })
	stall(t, e.machine, engineName, e.majMin, false)
	until(t, "it writes to the data disk again", func() bool { return e.failover(t).Active == "primary" })
	if l.stop(); l.err != nil {
		t.Error(l.err)
	}
	e.all(t, l)
	if n := restarts(t, e.machine); n != "0" {
		t.Errorf("the engine was restarted %s times", n)
	}
}

// testLongStall stalls the disk for longer than max_sync_duration, with the unconditional exit enabled. The engine must
// exit, and restart automatically with all acknowledged writes once the disk recovers.
func testLongStall(t *testing.T, e *engine) {
	e.set(t, "storage.max_sync_duration", "6s")
	e.set(t, "storage.max_sync_exit", "always")
	l := writes(t, e.Client, "long/")
	until(t, "writes arrive", func() bool { return l.arrived.Load() > 3 })
	stall(t, e.machine, engineName, e.majMin, true)
	until(t, "it writes to the side disk", func() bool { return e.failover(t).Active == "secondary" })
	during := l.arrived.Load()
	until(t, "writes arrive while the data disk is stalled", func() bool { return l.arrived.Load() > during })
	ended := time.Now()
	until(t, "the engine exits", l.ended)
	t.Logf("%d writes, the last %s before the engine exited: %v", l.arrived.Load(), time.Since(ended).Round(time.Millisecond), l.err)
	stall(t, e.machine, engineName, e.majMin, false)
	until(t, "it leads again", func() bool { return e.leads(t) })
	if n := restarts(t, e.machine); n == "0" {
		t.Error("the engine did not exit during a stall longer than max_sync_duration")
	}
	e.all(t, l)
}

func restarts(t *testing.T, m *Machine) string {
	t.Helper()
	return sh(t, m, "systemctl show -P NRestarts "+engineName)
}

// load writes keys sequentially until it is stopped or a write fails.
type load struct {
	prefix  string
	arrived atomic.Int64
	longest time.Duration // read only after done is closed
	err     error         // likewise
	cancel  context.CancelFunc
	done    chan struct{} // closed by the goroutine
}

func writes(t *testing.T, client *api.Client, prefix string) *load {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	l := &load{prefix: prefix, cancel: cancel, done: make(chan struct{})}
	t.Cleanup(l.stop)
	go func() {
		defer close(l.done)
		for n := 0; ctx.Err() == nil; n++ {
			began := time.Now()
			err := client.Put(ctx, fmt.Sprintf("%s%06d", prefix, n), []byte("x"), api.Write{})
			if ctx.Err() != nil {
				return
			}
			if err != nil {
				l.err = err
				return
			}
			l.arrived.Add(1)
			l.longest = max(l.longest, time.Since(began))
		}
	}()
	return l
}

func (l *load) ended() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}

// stop stops the load and waits for it.
func (l *load) stop() {
	l.cancel()
	<-l.done
}
