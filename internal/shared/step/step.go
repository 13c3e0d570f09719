// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package step runs changes to a live cluster one step at a time. Gates check the cluster before and after each step,
// and the next step is planned from a fresh observation.
//
// The package keeps no state, so a new run resumes one that was interrupted at any point.
package step

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Step is one operation on a cluster.
type Step struct {
	// Text describes the step in plans and progress reports.
	Text string
	// Precondition is the step's precondition, and Done checks that the step has completed. Each is polled until it opens or
	// Options.GateTimeout expires. A nil gate is always open.
	Precondition, Done HealthGate
	// ExtraTimeout extends the timeout of Done beyond Options.GateTimeout.
	ExtraTimeout time.Duration
	// Busy describes work in progress whose duration grows with the data, or returns "". While the step is busy, for up
	// to BusyFor, Done does not time out.
	Busy    HealthGate
	BusyFor time.Duration
	// Working, if set, describes work of unknown duration that has its own watchdog, or returns "". During that work, Done
	// does not time out and BusyFor does not elapse.
	Working HealthGate
	// Prepare, if set, runs once Precondition is met, and Precondition is then checked again. Cancel reverses it if the
	// step fails before Do has succeeded; its context is not canceled.
	Prepare func(context.Context) error
	Cancel  func(context.Context)
	Do      func(context.Context) error
}

// A HealthGate inspects the cluster and returns the reason to keep waiting. It is open if the reason is empty.
type HealthGate func(context.Context) (why string, err error)

// Options configures a run. Zero values select the defaults.
type Options struct {
	// GateTimeout is how long each gate may take to open. The default is 30 s.
	GateTimeout time.Duration
	// PollInterval is the interval between polls of a gate. The default is 100 ms.
	PollInterval time.Duration
	// Recovering, if set, describes an automatic recovery that is in progress, or returns "". During a recovery, a
	// closed gate does not time out until it has waited for RecoveryTime.
	Recovering   HealthGate
	RecoveryTime time.Duration
	// Progress, if set, receives the text of each step as it starts, and periodic updates while the step is busy or waits
	// for a recovery.
	Progress func(text string)
}

// Incomplete is the error of a run that stopped early. It records the progress and the reason.
type Incomplete struct {
	Done []string // texts of the completed steps
	Step string
	Why  string
	Err  error // the error from a gate, Prepare or Do
}

func (e *Incomplete) Error() string { return e.Step + ": " + e.Why }

// Unwrap returns Err.
func (e *Incomplete) Unwrap() error { return e.Err }

// ErrGateTimeout is returned when a gate stays closed for longer than Options.GateTimeout. It wraps
// context.DeadlineExceeded.
var ErrGateTimeout = fmt.Errorf("the health check did not pass in time: %w", context.DeadlineExceeded)

// Run calls next and performs the returned step, repeating until next returns nil. If a step's precondition, action or
// health check fails, Run returns an *Incomplete.
func Run(ctx context.Context, next func(context.Context) (*Step, error), o Options) error {
	o = o.withDefaults()
	var done []string
	for {
		s, err := next(ctx)
		if s == nil || err != nil {
			return err
		}
		stop := func(why string, err error) error {
			return &Incomplete{Done: done, Step: s.Text, Why: why, Err: err}
		}
		if why, err := s.Precondition.wait(ctx, o); err != nil {
			return stop("its precondition is not met: "+why, err)
		}
		if why, err := s.perform(ctx, o); err != nil {
			if s.Cancel != nil {
				s.Cancel(context.WithoutCancel(ctx))
			}
			return stop(why, err)
		}
		if why, err := s.await(ctx, o); err != nil {
			return stop("the health check after this step failed: "+why, err)
		}
		done = append(done, s.Text)
	}
}

// perform calls Prepare and Do.
func (s *Step) perform(ctx context.Context, o Options) (why string, err error) {
	if s.Prepare != nil {
		if err := s.Prepare(ctx); err != nil {
			return err.Error(), err
		}
		if why, err := s.Precondition.wait(ctx, o); err != nil {
			return "its precondition is not met: " + why, err
		}
	}
	o.Progress(s.Text)
	if err := s.Do(ctx); err != nil {
		return err.Error(), err
	}
	return "", nil
}

// await waits for Done. If the step was busy when a wait started, a timeout starts another wait.
func (s *Step) await(ctx context.Context, o Options) (why string, err error) {
	o.GateTimeout += s.ExtraTimeout
	until := time.Now().Add(s.BusyFor)
	for first := true; ; first = false {
		busy := ""
		if s.Working != nil {
			if busy, err = s.Working(ctx); err != nil {
				return err.Error(), err
			}
		}
		if busy != "" {
			until = time.Now().Add(s.BusyFor)
		} else if time.Now().Before(until) {
			if busy, err = s.Busy(ctx); err != nil {
				return err.Error(), err
			}
		}
		if busy != "" && !first {
			o.Progress(busy)
		}
		if why, err = s.Done.wait(ctx, o); busy == "" || !errors.Is(err, ErrGateTimeout) {
			return why, err
		}
	}
}

func (o Options) withDefaults() Options {
	if o.GateTimeout == 0 {
		o.GateTimeout = 30 * time.Second
	}
	if o.PollInterval == 0 {
		o.PollInterval = 100 * time.Millisecond
	}
	if o.Progress == nil {
		o.Progress = func(string) {}
	}
	return o
}

// Wait waits up to Options.GateTimeout for the gate to open. The error includes the last reason that it was closed.
func (g HealthGate) Wait(ctx context.Context, o Options) error {
	if why, err := g.wait(ctx, o.withDefaults()); err != nil {
		return fmt.Errorf("%s: %w", why, err)
	}
	return nil
}

// wait polls the gate until it opens. On a timeout, it returns the last reason that the gate was closed.
func (g HealthGate) wait(ctx context.Context, o Options) (string, error) {
	if g == nil {
		return "", nil
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	limit := timeout{options: &o, start: time.Now(), timer: time.AfterFunc(o.GateTimeout, func() { cancel(ErrGateTimeout) })}
	defer limit.timer.Stop()
	tick := time.NewTicker(o.PollInterval)
	defer tick.Stop()
	last := "nothing was observed yet"
	for first := true; ; first = false {
		why, err := g(ctx)
		switch {
		case err != nil && ctx.Err() == nil:
			return err.Error(), err
		case err == nil && why == "" && ctx.Err() == nil:
			return "", nil
		case err == nil && why != "" && (first || ctx.Err() == nil): // an interrupted observation reports nodes as unreachable
			last = why
			limit.extend(ctx)
		}
		select {
		case <-ctx.Done():
			if errors.Is(context.Cause(ctx), ErrGateTimeout) {
				return last, ErrGateTimeout
			}
			return last, ctx.Err()
		case <-tick.C:
		}
	}
}

const (
	// recoveryPoll is the minimum interval between calls of Options.Recovering, and recoveryReport between reports of a
	// recovery.
	recoveryPoll   = time.Second
	recoveryReport = 10 * time.Second
)

// timeout limits the wait for a gate.
type timeout struct {
	options                 *Options
	timer                   *time.Timer
	start, polled, reported time.Time
}

// extend restarts the timer while a recovery is in progress, up to Options.RecoveryTime.
func (t *timeout) extend(ctx context.Context) {
	o := t.options
	if o.Recovering == nil || time.Since(t.polled) < recoveryPoll {
		return
	}
	what, err := o.Recovering(ctx)
	if t.polled = time.Now(); what == "" || err != nil { // the gate reports a failed observation
		return
	}
	left := max(o.GateTimeout, o.RecoveryTime) - time.Since(t.start)
	t.timer.Reset(min(o.GateTimeout, left))
	if left > 0 && time.Since(t.reported) >= recoveryReport {
		t.reported = time.Now()
		o.Progress(fmt.Sprintf("%s (for at most %v more)", what, left.Round(time.Second)))
	}
}
