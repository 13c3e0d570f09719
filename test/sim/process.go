// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/simdisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// program is a *node.Node or a *node.Client.
type program interface {
	Done() <-chan struct{}
	Wait() error
	Leave(context.Context) error
	Shutdown(context.Context) error
}

// process is one run of a program.
type process struct {
	machine *machine
	port    *virtual.Port
	asked   chan bool       // capacity 1: requests a graceful stop; true means leave first
	life    context.Context // done when the process is killed or loses power
	kill    context.CancelFunc
	rafts   sync.Map // partition → *raft.Raft

	// Guarded by machine.mu.
	launched bool      // it may have written to the server's directory
	program  program   // nil unless it is serving
	since    time.Time // when program last changed
}

func (p *process) killed() bool { return p.life.Err() != nil }

func (s *machine) setProgram(p *process, n program) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p.program, p.since = n, time.Now()
	s.reloadLocked() // the list may have changed during the start
}

// launch prepares the directory and returns the next process, or nil if a fault has just begun to keep the machine down.
func (s *machine) launch() *process {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.down > 0 {
		return nil
	}
	for _, change := range s.mu.prepare {
		if err := change(); err != nil {
			s.w.Fail("%s: %v", s.name, err)
		}
	}
	s.mu.prepare = nil
	s.mu.now.launched = true
	s.mu.busy = true
	return s.mu.now
}

func (s *machine) start(p *process) (program, error) {
	s.w.noteLaunch(s)
	// A machine that has booted again resets the clients' old connections. Unlike TCP, it does not wait for their next packet.
	// Connections from other nodes stay silent, so the product must notice their loss by itself.
	s.w.net.Reset(s.name, clientMachine)
	if load := s.w.load.Load(); load != nil && !s.abandoned.Load() {
		if s.isDamaged() { // it may set its data aside
			load.Wiped(s.name)
		}
		load.Restarted(s.name)
	}
	if s.isClient() {
		return node.StartClient(s.config(p), s.dataDir())
	}
	if s.w.discovers() {
		return discover(p.life, p.asked, s.config(p))
	}
	return node.Start(p.life, s.config(p))
}

// leaveTime is the timeout of /v1/agent/leave.
const leaveTime = 15 * time.Second

// These values match those of the host agent in hostagent/supervise.
const (
	minDelay = 200 * time.Millisecond
	maxDelay = 10 * time.Second
	longRun  = 20 * time.Second
	stopTime = 8 * time.Second
)

// awaitStartAllowed waits until no fault keeps the server down. It returns false if stop is closed.
func (s *machine) awaitStartAllowed(stop <-chan struct{}) bool {
	for {
		s.mu.Lock()
		down, changed := s.mu.down, s.mu.changed
		s.mu.Unlock()
		select {
		case <-stop:
			return false
		default:
		}
		if down == 0 {
			return true
		}
		select {
		case <-changed:
		case <-stop:
			return false
		}
	}
}

// terminate requests a graceful stop of the process.
func (s *machine) terminate() { s.requestStop(false) }

// leave requests that the node leave the cluster and then stop gracefully.
func (s *machine) leave() { s.requestStop(true) }

func (s *machine) requestStop(leave bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.mu.now; p.launched && len(p.asked) == 0 {
		p.asked <- leave
	}
}

// addDownFaults adds down to the number of faults that keep the server down.
func (s *machine) addDownFaults(down int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.down += down
	close(s.mu.changed)
	s.mu.changed = make(chan struct{})
}

func (s *machine) newProcess() *process {
	p := &process{machine: s, port: s.w.net.Attach(s.name), since: time.Now(), asked: make(chan bool, 1)}
	p.life, p.kill = context.WithCancel(context.Background())
	return p
}

// supervise keeps an engine running, as a host agent does, until stop is closed.
func (s *machine) supervise(stop <-chan struct{}) {
	backoff := retry.Backoff{Min: minDelay, Max: maxDelay}
	for exits := 1; s.awaitStartAllowed(stop); exits++ {
		began := time.Now()
		s.run()
		s.mu.Lock()
		changed := s.mu.changed
		s.mu.Unlock()
		if time.Since(began) > longRun {
			exits = 1
		}
		select {
		case <-time.After(backoff.Delay(exits)):
		case <-changed: // the agent has restarted too
			exits = 0
		case <-stop:
		}
	}
}

// run runs one process until it is gone.
func (s *machine) run() {
	p := s.launch()
	if p == nil {
		return
	}
	defer s.attachDisks()
	s.startApplications(p)
	n, err := s.start(p)
	if err == nil {
		defer s.shutDownDead(n)
		err = s.serve(p, n)
	}
	if p.killed() {
		return
	}
	if err != nil && !errors.Is(err, errStoppedWhilePending) {
		s.w.Note("%s: the engine exited: %v", s.name, err)
		s.w.judgeExit(s, err)
		s.lastExit.Store(&err)
	}
	s.crash()
}

// serve returns the error with which the program exits, or nil if it was stopped or killed.
func (s *machine) serve(p *process, n program) (err error) {
	s.w.Note("%s: runs", s.name)
	s.w.judgeCopy(s)
	s.setProgram(p, n)
	s.lastExit.Store(nil)
	select {
	case <-p.life.Done():
	case leave := <-p.asked:
		s.setProgram(p, nil)
		s.stop(p, n, leave)
	case <-n.Done():
		err = n.Wait()
		if errors.Is(err, vfs.ErrCorrupt) || errors.Is(err, node.ErrRebuilt) { // as in package daemon
			s.setProgram(p, nil)
			s.stop(p, n, false)
		}
	}
	return err
}

// stop shuts an engine down gracefully. Like a host agent, it kills one that takes longer than stopTime.
func (s *machine) stop(p *process, n program, leave bool) {
	if leave {
		ctx, cancel := context.WithTimeout(p.life, leaveTime)
		defer cancel()
		s.w.Note("%s: has left: %v", s.name, n.Leave(ctx))
	}
	// The shutdown itself must not time out, because raft panics if the log that it is waiting for is closed.
	overdue := time.AfterFunc(stopTime, s.crash)
	err := shutDown(n)
	if !overdue.Stop() {
		err = context.DeadlineExceeded
	} else if p.killed() {
		return
	}
	if err != nil && !s.hadRecentDiskFault() && !s.isDamaged() {
		s.w.Fail("%s did not stop gracefully: %v", s.name, err)
	}
}

// shutdownLimit leaves a process that is killed after stopTime as long again to end its goroutines.
const shutdownLimit = 2 * stopTime

func shutDown(n program) error {
	ctx, cancel := context.WithTimeout(context.Background(), shutdownLimit)
	defer cancel()
	return n.Shutdown(ctx)
}

// shutDownDead ends the goroutines of a dead process, which cannot be killed like a real one. They have no network, and
// what they write is undone.
func (s *machine) shutDownDead(n program) {
	began := time.Now()
	err := shutDown(n) // it may repeat the error of an earlier shutdown
	if err != nil && time.Since(began) >= shutdownLimit {
		s.check(fmt.Errorf("its dead engine does not end, and could change the files of the next: %w", err))
	}
}

// attachDisks makes the disks of a dead process available again.
func (s *machine) attachDisks() {
	time.Sleep(100 * time.Millisecond) // for the calls that were blocked
	s.w.whileStill(func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.mu.busy = false
		s.attachLocked()
	})
}

func (s *machine) attachLocked() {
	for _, d := range s.disks.Set {
		s.check(d.Attach())
	}
}

// crash kills the process. Everything that it wrote is preserved.
func (s *machine) crash() { s.end(nil) }

// end kills the process. Unless loss is nil, the machine loses power.
func (s *machine) end(loss simdisk.Loss) { s.w.whileStill(func() { s.endNow(loss) }) }

func (s *machine) endNow(loss simdisk.Loss) {
	s.noteEnd(loss)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.disks.Detach(loss, func() {
		s.mu.now.port.Die(loss != nil)
		s.mu.now.kill()
	})
	s.mu.now = s.newProcess()
	if !s.mu.busy {
		s.attachLocked()
	}
}

// stopped reports whether the machine has no process, not even a dead one.
func (s *machine) stopped() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.mu.busy
}

// dying reports whether the goroutines of a dead process still use the files.
func (s *machine) dying() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.busy && !s.mu.now.launched
}
