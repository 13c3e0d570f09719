// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package model is a simulated world for package edits. It must be used in virtual time.
//
// The provider is the real one, down to its SSH client and Google's API clients, and Compute Engine is the emulator. The
// model supplies what is on either side: Terraform's core, and machines with their agents, engines and raft membership. It
// has one partition, and disks that never fail.
package model

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/edits"
)

// How long things take.
const (
	operationTime = 3 * time.Second // of Compute Engine
	bootTime      = 10 * time.Second
	startTime     = 2 * time.Second // of an engine
	pauseTime     = 8 * time.Second // edits.Pause
	promotionTime = 10 * time.Second
	demotionTime  = 10 * time.Minute
	// restTime is enough for the work that an apply has left running.
	restTime = 30 * time.Second
)

// World implements edits.World.
type World struct {
	t         *testing.T
	dir       string
	cloud     *emulator.Server // nil unless the shape is GCE; never called with mu held
	terraform terraform

	// mu guards the remaining fields, and everything that they point to. Its holder never waits for time to pass.
	mu         sync.Mutex
	serial     int
	machines   map[string]*machine      // by node
	disks      map[string]*disk         // the data disks, by node
	builds     map[string][]byte        // the contents of binaries, by checksum
	firewall   *emulator.Network        // nil admits everything
	openRule   bool                     // by World.AdmitAll
	outside    bool                     // by World.LeaveNetwork
	volumes    map[string]emulator.Disk // the disks of Compute Engine, by name
	raft       raft
	keys       map[string]api.KVPair
	outcome    edits.Outcome
	completed  completion
	lastAction time.Time
	// interrupt is called when countdown reaches zero.
	countdown int
	interrupt func()
}

// New returns a world without machines. It sets environment variables, so the test cannot be parallel.
func New(t *testing.T, shape edits.Shape) *World {
	t.Helper()
	w := &World{t: t, dir: t.TempDir(), machines: map[string]*machine{}, disks: map[string]*disk{}, builds: map[string][]byte{}}
	w.terraform.instances = map[string]*instance{}
	w.keys = map[string]api.KVPair{}
	w.volumes = map[string]emulator.Disk{}
	w.raft.settings = map[string]string{}
	t.Setenv("HOLDFAST_PROGRESS", w.logFile())
	// The provider keeps pinned binaries in the user's cache directory, where an earlier run would have left them.
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	if shape == edits.GCE {
		w.startCloud()
	}
	var clock sync.WaitGroup
	clock.Go(func() { w.tick(t.Context()) })
	t.Cleanup(clock.Wait)
	return w
}

func (w *World) tick(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Second):
			w.change(func() {})
		}
	}
}

// change calls do with the lock held, and lets the agents and raft react.
func (w *World) change(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	do()
	for _, m := range w.sorted() {
		m.converge()
	}
	w.stepRaft()
}

func (w *World) newID() string {
	w.serial++
	return fmt.Sprintf("%08d", w.serial)
}

func (w *World) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *World) logFile() string { return filepath.Join(w.dir, "progress") }

// log adds a line to the provider's progress log, so that both are in one order.
func (w *World) log(format string, args ...any) {
	f, err := os.OpenFile(w.logFile(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		w.t.Error(err)
		return
	}
	defer func() { _ = f.Close() }() // only a failure's history depends on it
	fmt.Fprintf(f, "%s (%s)\n", time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

// acted counts an action of the apply. An interruption loses the action's response.
func (w *World) acted() {
	w.lastAction = time.Now()
	w.countdown--
	if w.countdown == 0 {
		w.outcome.Interrupted = true
		w.interrupt()
	}
}

// latency returns how long an agent takes to report its status. It grows while the provider only polls, which would
// otherwise use most of the CPU time of a test.
func (w *World) latency() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return min(time.Since(w.lastAction)/8, 10*time.Second)
}

func (w *World) disrupted(node string, kind edits.Kind) {
	w.log("%s: %s", node, kind)
	w.outcome.Disruptions = append(w.outcome.Disruptions, edits.Disruption{Node: node, Kind: kind})
}

// Kill implements edits.World.
func (w *World) Kill(node string) {
	w.change(func() {
		w.machines[node].powerOff()
		w.machines[node].killed = true
	})
	time.Sleep(restTime)
}

// LockOut makes a machine ignore new SSH connections until it reboots. Its engine keeps running.
func (w *World) LockOut(node string) {
	w.change(func() { w.machines[node].lockedOut = true })
}

// Elect makes a voter the leader.
func (w *World) Elect(node string) {
	w.change(func() {
		if !w.transferLeader(w.disks[node].id) {
			w.t.Errorf("%s cannot lead", node)
		}
	})
}

// Heal implements edits.World.
func (w *World) Heal() {
	w.change(func() {
		for _, m := range w.sorted() {
			m.disconnected = false
			if m.killed {
				m.powerOn()
			}
		}
	})
	time.Sleep(restTime)
}

// LostKeys implements edits.World.
func (w *World) LostKeys() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.raft.leader == nil { // only a server with all acknowledged writes is elected
		return "no server returns them: " + w.describeVoters()
	}
	return w.raft.lost
}
