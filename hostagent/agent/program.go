// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"context"
	"errors"
	"path/filepath"
	"strconv"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

// programDir is where the engine's program is kept: beside the agent's own on a whole machine, where programs are
// expected, and else in the node's directory.
func programDir(o Options) string {
	if o.Systemd {
		return filepath.Dir(o.Binary)
	}
	return o.Dir
}

// programLocked sees to it that there is a program for the engine. The caller has the turn.
func (a *Agent) programLocked() []agentapi.Problem {
	if err := a.program.Ensure(a.pid()); err != nil {
		return []agentapi.Problem{problem("the engine binary is not installed", err, "The agent keeps retrying.")}
	}
	return nil
}

// programChange is the restart that an engine needs because its program is not the agent's. An upgrade is taken
// over by a restart that is asked for, one node after the other, and not by the first crash.
func (a *Agent) programChange(pid int, version string) []agentapi.Change {
	exe := "/proc/" + strconv.Itoa(pid) + "/exe"
	differs := a.otherProgram.get(exe, func() bool {
		differs, err := a.program.Differs(exe)
		return differs && err == nil // it fails if the engine has just exited
	})
	if !differs {
		return nil
	}
	c := agentapi.Change{Attribute: "binary", From: version, To: a.opts.Version, Restart: true}
	if c.From == c.To {
		c.To += ", different build"
	}
	return []agentapi.Change{c}
}

// judge ends the trial of a new program: it stays where its engine is well, and gives way to the one before where it
// ended, or is not well in time. Then the error says so. The caller holds a.judging.
func (a *Agent) judge(ctx context.Context) error {
	began := a.program.Trial()
	if began.IsZero() {
		return nil
	}
	st, stalled := a.observe(ctx)
	if stalled {
		a.trial.restart(time.Now())
	}
	why, over := doubt(st.Engine, a.sup.State())
	switch {
	case why == "" && st.Engine.State == agentapi.EngineRunning:
		return a.program.Keep()
	case why == "", !over && !a.trial.late(began, time.Now(), st):
		return nil
	case ctx.Err() != nil: // what was seen may be cut off
		return ctx.Err()
	}
	if err := a.needBootDisk(); err != nil {
		a.trial.restart(time.Now())
		return nil //nolint:nilerr // the trial continues when the disk responds
	}
	return a.goBack(ctx, why)
}

// goBack has the engine run the program before the one on trial.
func (a *Agent) goBack(ctx context.Context, why string) error {
	if err := a.program.Back(); err != nil {
		return err
	}
	a.log.Error("the new engine binary is unhealthy: rolling back to the previous one", "version", a.opts.Version, "why", why)
	refused := &agentapi.Error{What: "the engine is unhealthy with its new binary, " + a.opts.Version, Why: why,
		Next: "The previous binary is running again. See the engine's log; the next requested restart tries the new binary again."}
	a.mu.Lock()
	p := problem("", refused, "")
	p.Beside = true
	a.mu.refused = &p
	converts := a.mu.convert
	a.mu.Unlock()
	var err error
	if converts { // the previous program may not know the wish
		err = a.wishConversion(false)
	}
	before := a.pid()
	if err = errors.Join(err, a.sup.Restart()); err == nil {
		err = a.up(ctx, before)
	}
	if err != nil {
		return errors.Join(refused, err)
	}
	return refused
}

// refused is what is known of a new program that was given up.
func (a *Agent) refused() []agentapi.Problem {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.refused == nil {
		return nil
	}
	return []agentapi.Problem{*a.mu.refused}
}

func (a *Agent) pid() int {
	if p := a.sup.State().Process; p != nil {
		return p.PID
	}
	return 0
}

// take has the next engine run the agent's own program.
func (a *Agent) take() error {
	newer, err := a.program.Take()
	if err != nil {
		return &agentapi.Error{What: "the new engine binary cannot be installed", Why: err.Error(), Next: "Nothing was restarted. Fix the cause and try again."}
	}
	if newer {
		a.log.Info("installing a new engine binary", "version", a.opts.Version)
		a.mu.Lock()
		a.mu.refused = nil
		a.mu.Unlock()
	}
	return nil
}

// judgeAgain is judge for the loop: an agent that ended in a trial, or a request that did not wait for its end.
func (a *Agent) judgeAgain(ctx context.Context) {
	if !a.judging.TryLock() {
		return
	}
	defer a.judging.Unlock()
	if err := a.judge(ctx); err != nil {
		a.log.Error("a new binary was abandoned", "error", err)
	}
}

// ownSum is the SHA-256 sum of the program that runs, whatever has its name now; empty where it cannot be read.
func ownSum() string { return build.Sum("/proc/self/exe") }
