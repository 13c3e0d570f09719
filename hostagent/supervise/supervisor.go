// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package supervise

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/statefile"
)

// Process is one engine, our child or an adopted one.
type Process interface {
	Info() Info
	// Done is closed when all threads of the process have exited.
	Done() <-chan struct{}
	// Exit describes how the process exited. It is valid once Done is closed.
	Exit() string
	Signal(sig syscall.Signal) error
	// Killed reports whether it was killed but is still held in the kernel.
	Killed() bool
}

// Launcher starts engines and records them on disk.
type Launcher interface {
	// Launch starts an engine with the installed configuration.
	Launch() (Process, error)
	// Adopt returns the engine that an earlier agent started. If it has exited, p is nil and exit describes what is
	// known about the exit.
	Adopt() (p Process, exit string, err error)
	// SaveWanted persists the desired state. LoadWanted reads it, and returns true if it was never saved.
	SaveWanted(running bool) error
	LoadWanted() (bool, error)
}

// ErrHeld is returned if a killed engine does not exit.
var ErrHeld = errors.New("the engine was killed but is blocked in the kernel by an unresponsive disk")

// Supervisor owns the engine of one node. Its methods are safe for concurrent use.
type Supervisor struct {
	launcher  Launcher
	log       hclog.Logger
	stopBound time.Duration

	// wake makes the loop decide again. One buffered token is enough. It is never closed.
	wake chan struct{}

	mu struct {
		sync.Mutex
		f        facts // all facts except the fields now, present and killed
		proc     Process
		restarts int
		lastExit string
		err      error         // why the last launch or signal failed
		changed  chan struct{} // closed and replaced at every change
	}
}

// State is a snapshot of a supervisor's state.
type State struct {
	Wanted   bool
	Ready    bool
	Process  *Info // nil if no process exists
	Killed   bool  // killed, but has not exited
	Failures int   // consecutive unexpected exits
	Restarts int
	LastExit string
	Err      error // why the last launch or signal failed; nil after a success
	// Idle is set if systemd stopped the unit without a request to the agent and will not restart it, because it was
	// stopped manually or a required mount disappeared.
	Idle bool
}

// New loads the desired state and adopts a running engine. Supervision starts with Run. stopBound is how long an engine
// may take to stop before it is killed.
func New(l Launcher, log hclog.Logger, stopBound time.Duration) (*Supervisor, error) {
	s := &Supervisor{launcher: l, log: log, stopBound: stopBound, wake: make(chan struct{}, 1)}
	s.mu.changed = make(chan struct{})
	s.mu.f.stopBound = stopBound
	wanted, err := l.LoadWanted()
	if err != nil {
		return nil, err
	}
	s.mu.f.wanted = wanted
	p, exit, err := l.Adopt()
	if err != nil {
		return nil, err
	}
	s.mu.lastExit = exit
	if p != nil {
		s.mu.proc = p
		log.Info("adopted the engine of a previous agent", "pid", p.Info().PID)
	}
	return s, nil
}

// Run keeps the engine in its desired state until ctx is done. It leaves the engine running.
func (s *Supervisor) Run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		next, done := s.step()
		timer.Stop()
		var expired <-chan time.Time // nil if no deadline is set
		if !next.IsZero() {
			timer.Reset(time.Until(next))
			expired = timer.C
		}
		select {
		case <-ctx.Done():
			return
		case <-s.wake:
		case <-expired:
		case <-done:
			s.reap()
		}
	}
}

// step performs the action that is due. It returns when to run again and, if a process exists, its Done channel.
func (s *Supervisor) step() (time.Time, <-chan struct{}) {
	s.mu.Lock()
	f := s.mu.f
	p := s.mu.proc
	s.mu.Unlock()
	f.now = time.Now()
	f.present = p != nil
	f.killed = f.killed || p != nil && p.Killed()

	act, next := decide(f)
	switch act {
	case rest:
	case launch:
		p = s.launch()
		if p == nil {
			next, _ = s.nextTry()
		}
	case terminate:
		s.log.Info("stopping the engine", "pid", p.Info().PID)
		s.signal(p, syscall.SIGTERM)
	case kill:
		s.log.Warn("the engine did not stop in time: killing it", "pid", p.Info().PID, "bound", s.stopBound)
		s.signal(p, syscall.SIGKILL)
	}
	if p == nil {
		return next, nil
	}
	return next, p.Done()
}

func (s *Supervisor) launch() Process {
	p, err := s.launcher.Launch()
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.changedLocked()
	s.mu.err = err
	if err != nil {
		s.log.Error("cannot start the engine", "error", err)
		s.mu.f.failures++
		s.mu.f.exited = time.Now()
		return nil
	}
	s.log.Info("started the engine", "pid", p.Info().PID)
	if s.mu.f.failures > 0 {
		s.mu.restarts++
	}
	s.mu.proc = p
	s.mu.f.replace, s.mu.f.terminated, s.mu.f.killed = false, time.Time{}, false
	return p
}

func (s *Supervisor) nextTry() (time.Time, action) {
	s.mu.Lock()
	f := s.mu.f
	s.mu.Unlock()
	f.now = time.Now()
	act, at := decide(f)
	return at, act
}

func (s *Supervisor) signal(p Process, sig syscall.Signal) {
	err := p.Signal(sig)
	if err != nil {
		s.log.Error("cannot signal the engine", "pid", p.Info().PID, "signal", sig.String(), "error", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.err = err
	if s.mu.f.terminated.IsZero() {
		s.mu.f.terminated = time.Now()
	}
	s.mu.f.killed = s.mu.f.killed || sig == syscall.SIGKILL
	s.changedLocked()
}

// reap records the exit of the engine.
func (s *Supervisor) reap() {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.mu.proc
	s.mu.proc = nil
	ran := time.Since(p.Info().StartedAt)
	asked := !s.mu.f.terminated.IsZero()
	s.mu.f.replace, s.mu.f.terminated, s.mu.f.killed = false, time.Time{}, false
	s.mu.lastExit = p.Exit()
	if asked {
		s.mu.f.failures = 0
		s.log.Info("the engine stopped", "pid", p.Info().PID)
	} else {
		if ran >= Well {
			s.mu.f.failures = 0
		}
		s.mu.f.failures++
		s.mu.f.exited = time.Now()
		s.log.Warn("the engine exited", "pid", p.Info().PID, "exit", s.mu.lastExit, "again_in", backoff.Delay(s.mu.f.failures))
	}
	s.changedLocked()
}

// SetReady records whether the engine's configuration and directories are ready. No engine starts until they are, but a
// running engine is not affected.
func (s *Supervisor) SetReady(ready bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.f.ready = ready
	s.changedLocked()
}

// Retry resets the backoff, because the cause of the failures may have been fixed. A wanted engine starts immediately.
func (s *Supervisor) Retry() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.f.failures = 0
	s.changedLocked()
}

// Start sets the desired state to running. A failed engine is retried immediately.
func (s *Supervisor) Start() error { return s.want(true, false) }

// Restart sets the desired state to running, and replaces any running engine.
func (s *Supervisor) Restart() error { return s.want(true, true) }

// Stop sets the desired state to stopped until the next Start or Restart, and waits for the engine to exit.
func (s *Supervisor) Stop(ctx context.Context) error {
	if err := s.want(false, false); err != nil {
		return err
	}
	return s.gone(ctx)
}

func (s *Supervisor) want(running, replace bool) error {
	if err := s.launcher.SaveWanted(running); err != nil {
		return fmt.Errorf("record the requested state: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.f.wanted = running
	s.mu.f.replace = s.mu.proc != nil && (replace || running && !s.mu.f.terminated.IsZero())
	s.mu.f.failures = 0
	s.changedLocked()
	return nil
}

// gone waits until there is no process.
func (s *Supervisor) gone(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.stopBound+5*time.Second)
	defer cancel()
	err := s.Until(ctx, func(st State) bool { return st.Process == nil })
	if err != nil && s.State().Killed {
		return ErrHeld
	}
	return err
}

// Until waits until the state satisfies ok, which it calls after every change.
func (s *Supervisor) Until(ctx context.Context, ok func(State) bool) error {
	for {
		s.mu.Lock()
		changed := s.mu.changed
		s.mu.Unlock()
		if ok(s.State()) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Hangup makes a running engine reload its configuration.
func (s *Supervisor) Hangup() error {
	s.mu.Lock()
	p := s.mu.proc
	s.mu.Unlock()
	if p == nil {
		return nil
	}
	return p.Signal(syscall.SIGHUP)
}

// State returns the current state.
func (s *Supervisor) State() State {
	s.mu.Lock()
	p := s.mu.proc
	st := State{
		Wanted: s.mu.f.wanted, Ready: s.mu.f.ready, Failures: s.mu.f.failures,
		Restarts: s.mu.restarts, LastExit: s.mu.lastExit, Err: s.mu.err,
	}
	s.mu.Unlock()
	if p != nil {
		info := p.Info()
		st.Process, st.Killed = &info, p.Killed()
	}
	return st
}

func (s *Supervisor) changedLocked() {
	close(s.mu.changed)
	s.mu.changed = make(chan struct{})
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

const wantedFile = "wanted.json"

type wantedRecord struct {
	Format int    `json:"format"`
	Wanted string `json:"wanted"` // running | stopped
}

var wantedState = statefile.File[wantedRecord]{
	Name: wantedFile, Encoding: statefile.Indented,
	Version: format, VersionOf: func(v *wantedRecord) *int { return &v.Format },
}

// saveWanted persists the desired state in dir.
func saveWanted(dir string, running bool) error {
	w := wantedRecord{Wanted: agentapi.EngineRunning}
	if !running {
		w.Wanted = agentapi.EngineStopped
	}
	return wantedState.Save(dir, w)
}

// loadWanted returns the desired state, or true if it was never saved.
func loadWanted(dir string) (running bool, err error) {
	w, found, err := wantedState.Load(dir)
	switch {
	case err != nil:
		return false, err
	case !found, w.Wanted == agentapi.EngineRunning:
		return true, nil
	case w.Wanted == agentapi.EngineStopped:
		return false, nil
	}
	return false, fmt.Errorf("%s requests %q, which this binary does not support", wantedState.Path(dir), w.Wanted)
}
