// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package supervise

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
)

// Intervals and timeouts for supervising a unit.
const (
	// pollInterval is the polling interval while no event occurs.
	pollInterval = time.Second
	// commandBound is the timeout for one call of systemctl, which does not wait for jobs.
	commandBound = 20 * time.Second
	// unitStop is how long systemd may take to stop an engine: TimeoutStopSec after SIGTERM, and again after SIGKILL.
	unitStop = 35 * time.Second
)

// Runner runs a command to completion and returns its output.
type Runner interface {
	Run(ctx context.Context, argv ...string) (string, error)
}

// Unit supervises an engine that runs as a systemd unit. It requests starts, stops and restarts, but only observes
// crashes, because systemd restarts the engine automatically. Its methods are safe for concurrent use.
type Unit struct {
	name string
	dir  string // contains wanted.json
	run  Runner
	log  hclog.Logger
	// cgroup lists the processes of a cgroup, including those that systemd has abandoned.
	cgroup func(group string) []int

	// wake makes the loop poll and decide again. One buffered token is enough. It is never closed.
	wake chan struct{}

	mu struct {
		sync.Mutex
		f        unitFacts // only wanted, ready, due and replace are set; the other facts come from unit
		unit     unitState
		proc     *watched // the process of the unit
		left     *watched // a predecessor that was killed but has not exited
		asked    int      // number of requests so far
		restarts int
		lastExit string
		err      error         // why the last poll or command failed
		changed  chan struct{} // closed and replaced at every change
	}
}

// watched is a process whose exit is awaited by one goroutine, which then closes done.
type watched struct {
	info  Info
	pidfd *Pidfd
	done  chan struct{}
}

// NewUnit loads the desired state from dir and polls the unit once. Supervision starts with Run. The unit does not have
// to exist.
func NewUnit(ctx context.Context, name, dir string, run Runner, log hclog.Logger) (*Unit, error) {
	u := &Unit{name: name, dir: dir, run: run, log: log, wake: make(chan struct{}, 1), cgroup: func(group string) []int { return processesOf(hierarchies, group) }}
	u.mu.changed = make(chan struct{})
	wanted, err := loadWanted(u.dir)
	if err != nil {
		return nil, err
	}
	u.mu.f.wanted = wanted
	if err := u.poll(ctx); err != nil {
		return nil, err
	}
	if s := u.mu.unit; s.mainPID == 0 && s.last.pid > 0 && s.last.code > 0 {
		u.mu.lastExit = u.describe(ctx, s)
	}
	return u, nil
}

// Run keeps the engine in its desired state until ctx is done. It leaves the engine running.
func (u *Unit) Run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for ctx.Err() == nil {
		ok := u.step(ctx)
		timer.Reset(pollInterval)
		u.mu.Lock()
		if ok && u.mu.unit.mainPID > 0 && u.mu.proc == nil { // the process has exited, and systemd is about to notice
			timer.Reset(pollInterval / 20)
		}
		var ended <-chan struct{} // nil if no process is watched
		switch {
		case !ok: // the process may have exited unnoticed, and its closed channel would cause a busy loop
		case u.mu.left != nil:
			ended = u.mu.left.done
		case u.mu.proc != nil:
			ended = u.mu.proc.done
		}
		u.mu.Unlock()
		select {
		case <-ctx.Done():
		case <-u.wake:
		case <-ended:
		case <-timer.C:
		}
	}
}

// step polls the unit and sends systemd any request that is due. It returns false on failure.
func (u *Unit) step(ctx context.Context) bool {
	if err := u.poll(ctx); err != nil {
		u.failed(ctx, err)
		return false
	}
	u.mu.Lock()
	f, s, asked := u.mu.f, u.mu.unit, u.mu.asked
	f.loaded, f.enabled, f.active, f.sub = s.loaded, s.enabled, s.active, s.sub
	f.held = u.heldLocked()
	if f.due && !f.replace && (s.active == active || s.active == reloading || s.active == activating && s.sub != autoRestart) {
		u.mu.f.due, f.due = false, false // the engine is already up or starting
	}
	u.mu.Unlock()
	do := decideUnit(f)
	if do == "" {
		u.failed(ctx, nil)
		return true
	}
	argv := []string{"systemctl", string(do), u.name}
	if do != enableUnit && do != disableUnit {
		argv = []string{"systemctl", "--no-block", string(do), u.name} // a stop can block on a hung disk
		u.log.Info("sending a request to systemd", "do", string(do), "unit", u.name)
	}
	err := u.command(ctx, argv...)
	u.failed(ctx, err)
	if err != nil {
		return false
	}
	err = u.poll(ctx) // observe the job or its result
	u.mu.Lock()
	if (do == startUnit || do == restartUnit) && u.mu.asked == asked { // unless a new request arrived meanwhile
		u.mu.f.due, u.mu.f.replace = false, false
		u.changedLocked()
	}
	u.mu.Unlock()
	if err != nil {
		u.failed(ctx, err)
	}
	u.poke() // there may be more to do
	return err == nil
}

func (u *Unit) command(ctx context.Context, argv ...string) error {
	ctx, cancel := context.WithTimeout(ctx, commandBound)
	defer cancel()
	_, err := u.run.Run(ctx, argv...)
	return err
}

// failed records the error of the last poll or command, which may be nil.
func (u *Unit) failed(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if err != nil && (u.mu.err == nil || u.mu.err.Error() != err.Error()) {
		u.log.Error("a request to systemd failed", "error", err)
	}
	if (err == nil) != (u.mu.err == nil) {
		u.changedLocked()
	}
	u.mu.err = err
}

// poll polls the unit's state and watches its process.
func (u *Unit) poll(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, commandBound)
	defer cancel()
	out, err := u.run.Run(ctx, "systemctl", "show", "--timestamp=unix", "--property="+shown, "--", u.name)
	if err != nil {
		return err
	}
	s, err := parseUnit(out)
	if err != nil {
		return err
	}
	u.mu.Lock()
	old, was, left := u.mu.unit, u.mu.proc, u.mu.left
	u.mu.Unlock()

	exit := ""
	switch pid, known := ended(old.last, s.last); {
	case pid == 0 || !old.loaded:
	case known:
		exit = u.describe(ctx, s)
	default:
		exit = describe(pid, "exited with unknown status, because systemd has started a new process", u.tail(ctx, pid))
	}
	proc, err := u.watch(was, s)
	if err != nil {
		return err
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.mu.unit = s
	if s.restarts > old.restarts && old.loaded {
		u.mu.restarts += s.restarts - old.restarts
	}
	if was != nil && was != proc && !was.ended() && (u.mu.left == nil || u.mu.left.ended()) {
		u.mu.left = was // systemd has abandoned it, but it must still be awaited
	}
	if u.mu.left == nil && proc == nil {
		u.mu.left = u.leftoverLocked()
	}
	if u.mu.left != nil && u.mu.left.ended() {
		u.mu.left = nil
	}
	u.mu.proc = proc
	if exit != "" {
		u.mu.lastExit = exit
		u.log.Warn("the engine exited", "exit", exit)
	}
	if s != old || was != proc || left != u.mu.left || u.heldLocked() { // a process can become held without a change in the unit
		u.changedLocked()
	}
	return nil
}

func (u *Unit) describe(ctx context.Context, s unitState) string {
	return describe(s.last.pid, s.describeExit(), u.tail(ctx, s.last.pid))
}

// tail returns the last lines that a process of the unit wrote to the journal.
func (u *Unit) tail(ctx context.Context, pid int) string {
	ctx, cancel := context.WithTimeout(ctx, commandBound)
	defer cancel()
	out, err := u.run.Run(ctx, "journalctl", "--quiet", "--no-pager", "--output=cat", "--boot", fmt.Sprintf("--lines=%d", tailLines),
		"_SYSTEMD_UNIT="+u.name, fmt.Sprintf("_PID=%d", pid))
	if err != nil {
		return "" // the exit status is still reported
	}
	out = strings.TrimSpace(strings.ToValidUTF8(out, "?"))
	return out[max(0, len(out)-tailBytes):]
}

// watch returns the unit's main process. It reuses the previous result, was, if that is the same process.
func (u *Unit) watch(was *watched, s unitState) (*watched, error) {
	if s.mainPID == 0 {
		return nil, nil
	}
	if was != nil && was.info.PID == s.mainPID && !was.ended() {
		return was, nil
	}
	return u.open(s.mainPID, s.last.started)
}

// open starts watching a process. It returns nil if the process has exited.
func (u *Unit) open(pid int, started time.Time) (*watched, error) {
	id, err := Identify(pid)
	if errors.Is(err, ErrGone) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	pfd, err := Open(id)
	if errors.Is(err, ErrGone) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return u.wait(pfd, Info{Identity: id, StartedAt: started}), nil
}

// wait starts a goroutine that waits for the process to exit.
func (u *Unit) wait(pfd *Pidfd, info Info) *watched {
	w := &watched{info: info, pidfd: pfd, done: make(chan struct{})}
	go func() { // exits with the process
		_ = pfd.Wait() // only this goroutine closes it
		close(w.done)
		_ = pfd.Close()
	}()
	return w
}

func (w *watched) ended() bool {
	select {
	case <-w.done:
		return true
	default:
		return false
	}
}

// leftoverLocked returns a killed process of the unit that systemd has abandoned because it is blocked on disk I/O, or
// nil.
func (u *Unit) leftoverLocked() *watched {
	for _, pid := range u.cgroup(groupOf(u.mu.unit, u.name)) {
		id, err := Identify(pid)
		if err != nil {
			continue
		}
		p, err := Open(id)
		if err != nil {
			continue
		}
		if p.Killed() {
			return u.wait(p, Info{Identity: id})
		}
		_ = p.Close() // it will not be watched
	}
	return nil
}

// heldLocked reports whether a process of the unit was killed but has not exited.
func (u *Unit) heldLocked() bool {
	left, proc := u.mu.left, u.mu.proc
	return left != nil && !left.ended() || proc != nil && !proc.ended() && proc.pidfd.Killed()
}

// SetReady records whether the engine's prerequisites are met. No engine starts until they are, but a running engine is
// not affected. The transition to ready starts an engine that is not running. Repeating the same value has no effect,
// so it overrides neither systemd's restart delay nor a manual stop.
func (u *Unit) SetReady(ready bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.mu.f.ready == ready {
		return
	}
	u.mu.f.ready = ready
	u.mu.f.due = u.mu.f.due || ready
	u.mu.asked++
	u.changedLocked()
	u.poke()
}

// Retry starts a wanted engine that is waiting for an automatic restart or has failed permanently.
func (u *Unit) Retry() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.mu.f.due = true
	u.mu.asked++
	u.changedLocked()
	u.poke()
}

// Start sets the desired state to running, now and at boot.
func (u *Unit) Start() error { return u.want(true, false) }

// Restart sets the desired state to running, and replaces any running engine.
func (u *Unit) Restart() error { return u.want(true, true) }

// Stop sets the desired state to stopped until the next Start or Restart, and waits for the engine to exit.
func (u *Unit) Stop(ctx context.Context) error {
	if err := u.want(false, false); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, unitStop)
	defer cancel()
	err := u.Until(ctx, func(st State) bool { return st.Process == nil && u.stopped() })
	if err != nil && u.State().Killed {
		return ErrHeld
	}
	return err
}

// stopped reports whether the unit is disabled and not active.
func (u *Unit) stopped() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	s := u.mu.unit
	return !s.enabled && (!s.loaded || s.active == inactive || s.active == failed)
}

func (u *Unit) want(running, replace bool) error {
	if err := saveWanted(u.dir, running); err != nil {
		return fmt.Errorf("record the requested state: %w", err)
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.mu.f.wanted, u.mu.f.due, u.mu.f.replace = running, running, running && replace
	u.mu.asked++
	u.changedLocked()
	u.poke()
	return nil
}

// Hangup makes a running engine reload its configuration.
func (u *Unit) Hangup() error {
	u.mu.Lock()
	p := u.mu.proc
	u.mu.Unlock()
	if p == nil || p.ended() {
		return nil
	}
	return p.pidfd.Signal(syscall.SIGHUP)
}

// Until waits until the state satisfies ok, which it calls after every change.
func (u *Unit) Until(ctx context.Context, ok func(State) bool) error {
	for {
		u.mu.Lock()
		changed := u.mu.changed
		u.mu.Unlock()
		if ok(u.State()) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// State returns the current state. A held predecessor takes precedence over an engine that systemd starts meanwhile,
// because the predecessor still locks the store.
func (u *Unit) State() State {
	u.mu.Lock()
	defer u.mu.Unlock()
	f := u.mu.f
	st := State{Wanted: f.wanted, Ready: f.ready, Restarts: u.mu.restarts, LastExit: u.mu.lastExit, Err: u.mu.err}
	for _, p := range []*watched{u.mu.left, u.mu.proc} {
		if p != nil && !p.ended() {
			info := p.info
			st.Process, st.Killed = &info, p.pidfd.Killed()
			break
		}
	}
	s, rests := u.mu.unit, !f.due && !f.replace
	st.Idle = rests && f.wanted && f.ready && s.loaded && s.active == inactive && !s.job && st.Process == nil
	if rests && (s.active == failed || s.sub == autoRestart) || st.Idle {
		st.Failures = 1 + s.restarts
	}
	return st
}

func (u *Unit) changedLocked() {
	close(u.mu.changed)
	u.mu.changed = make(chan struct{})
}

func (u *Unit) poke() {
	select {
	case u.wake <- struct{}{}:
	default:
	}
}
