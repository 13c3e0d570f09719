// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package step carries out what is done to a running cluster: one step after the other,
// each behind a gate, and planned anew from what is observed after the one before.
//
// It keeps nothing. A run that was interrupted anywhere is gone on with by the next one.
package step

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Step is one thing that is done.
type Step struct {
	// Text says what, as a plan and the progress of an apply have it.
	Text string
	// May says why the step may not begin now, and Done why it has not come to its end:
	// empty where nothing is in the way. They are asked again until Options.Gate is over. nil: it
	// may begin at once, and is done when Do returns.
	May, Done Gate
	// Patience is how much longer than Options.Gate Done may take to open.
	Patience time.Duration
	// Busy says at what work the step still is whose time grows with the data, empty where at none. That
	// time does not count for Done, up to BusyFor.
	Busy    Gate
	BusyFor time.Duration
	// Prepare, if set, runs once May is open, and May is then checked again. Cancel reverses it if the step fails
	// before Do has succeeded; its context is not canceled.
	Prepare func(context.Context) error
	Cancel  func(context.Context)
	Do      func(context.Context) error
}

// Gate looks at the cluster and says what is in the way.
type Gate func(context.Context) (why string, err error)

// Options of a run. Zero values mean the defaults.
type Options struct {
	// Gate is how long each gate may take to open; 30 s.
	Gate time.Duration
	// Every is the time between two looks; 100 ms.
	Every time.Duration
	// Recovering, if set, describes a recovery that is in progress and ends automatically, or returns the empty string. While
	// there is one, a closed gate does not time out until it has waited for RecoveryTime.
	Recovering   Gate
	RecoveryTime time.Duration
	// Tell, if set, is told of each step when it begins, and now and then while it is busy or waits for a recovery.
	Tell func(text string)
}

// Incomplete says how far a run got and why it stopped.
type Incomplete struct {
	Done []string // texts of steps
	Step string
	Why  string
	Err  error // what a gate timed out with, or what Do returned
}

func (e *Incomplete) Error() string { return e.Step + ": " + e.Why }

// Unwrap returns Err.
func (e *Incomplete) Unwrap() error { return e.Err }

// ErrGateTimeout is returned when a gate stays closed for longer than Options.Gate. It wraps
// context.DeadlineExceeded.
var ErrGateTimeout = fmt.Errorf("the health check did not pass in time: %w", context.DeadlineExceeded)

// Run does the step that next returns, and asks next again, until it returns none. The first step that
// may not begin, fails, or does not end well ends the run with an *Incomplete.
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
		if why, err := s.May.wait(ctx, o); err != nil {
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
		if why, err := s.May.wait(ctx, o); err != nil {
			return "its precondition is not met: " + why, err
		}
	}
	o.Tell(s.Text)
	if err := s.Do(ctx); err != nil {
		return err.Error(), err
	}
	return "", nil
}

// await waits for Done. A wait that began while the step was busy is followed by another one.
func (s *Step) await(ctx context.Context, o Options) (why string, err error) {
	o.Gate += s.Patience
	until := time.Now().Add(s.BusyFor)
	for first := true; ; first = false {
		busy := ""
		if time.Now().Before(until) {
			if busy, err = s.Busy(ctx); err != nil {
				return err.Error(), err
			}
		}
		if busy != "" && !first {
			o.Tell(busy)
		}
		if why, err = s.Done.wait(ctx, o); busy == "" || !errors.Is(err, ErrGateTimeout) {
			return why, err
		}
	}
}

func (o Options) withDefaults() Options {
	if o.Gate == 0 {
		o.Gate = 30 * time.Second
	}
	if o.Every == 0 {
		o.Every = 100 * time.Millisecond
	}
	if o.Tell == nil {
		o.Tell = func(string) {}
	}
	return o
}

// Wait waits until the gate opens, at most for Options.Gate. The error includes what was in the way.
func (g Gate) Wait(ctx context.Context, o Options) error {
	if why, err := g.wait(ctx, o.withDefaults()); err != nil {
		return fmt.Errorf("%s: %w", why, err)
	}
	return nil
}

// wait looks until nothing is in the way, and returns what was last when the time is over.
func (g Gate) wait(ctx context.Context, o Options) (string, error) {
	if g == nil {
		return "", nil
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	limit := timeout{options: &o, start: time.Now(), timer: time.AfterFunc(o.Gate, func() { cancel(ErrGateTimeout) })}
	defer limit.timer.Stop()
	tick := time.NewTicker(o.Every)
	defer tick.Stop()
	last := "nothing was observed yet"
	for first := true; ; first = false {
		why, err := g(ctx)
		switch {
		case err != nil && ctx.Err() == nil:
			return err.Error(), err
		case err == nil && why == "":
			return "", nil
		case err == nil && (first || ctx.Err() == nil): // an interrupted observation reports nodes as unreachable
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
	// recoveryPoll is the least time between two calls of Options.Recovering, and recoveryReport between two reports of it.
	recoveryPoll   = time.Second
	recoveryReport = 10 * time.Second
)

// timeout ends the wait for a gate.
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
	left := max(o.Gate, o.RecoveryTime) - time.Since(t.start)
	t.timer.Reset(min(o.Gate, left))
	if left > 0 && time.Since(t.reported) >= recoveryReport {
		t.reported = time.Now()
		o.Tell(fmt.Sprintf("%s (for at most %v more)", what, left.Round(time.Second)))
	}
}
