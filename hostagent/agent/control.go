// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"context"
	"errors"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/supervise"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// Start implements agentapi.Backend.
func (a *Agent) Start(ctx context.Context) error {
	if err := a.needSpec(); err != nil {
		return err
	}
	if err := a.awaitFirstConvergence(ctx); err != nil {
		return err
	}
	a.judging.Lock()
	defer a.judging.Unlock()
	if a.pid() == 0 {
		if err := a.installNewBinary(); err != nil {
			return err
		}
	}
	if err := a.sup.Start(); err != nil {
		return err
	}
	if err := a.awaitEngine(ctx, 0); err != nil {
		return err
	}
	if err := a.evaluateTrial(ctx); err != nil {
		return err
	}
	a.forgetSides(ctx)
	return nil
}

// Restart implements agentapi.Backend.
func (a *Agent) Restart(ctx context.Context) error {
	if err := a.needSpec(); err != nil {
		return err
	}
	if err := a.awaitFirstConvergence(ctx); err != nil {
		return err
	}
	if err := a.restartEngine(ctx); err != nil {
		return err
	}
	a.forgetSides(ctx)
	return nil
}

// ConvertLog implements agentapi.Converter. It holds the turn until the new engine is up, because a concurrent
// convergence would rewrite the configuration without the conversion request.
func (a *Agent) ConvertLog(ctx context.Context) error {
	if err := a.needSpec(); err != nil {
		return err
	}
	if err := a.awaitFirstConvergence(ctx); err != nil {
		return err
	}
	give, err := a.takeTurn(ctx)
	if err != nil {
		return err
	}
	defer give()
	a.mu.Lock()
	inPlace := a.mu.spec == a.mu.written
	a.mu.Unlock()
	if !inPlace {
		return &problem.Cause{What: "no log was converted", Why: "the current spec is not fully applied yet", Next: "GET /v1/status reports the cause."}
	}
	if err := a.setConvertLog(true); err != nil {
		return errors.Join(err, a.setConvertLog(false))
	}
	return errors.Join(a.restartEngine(ctx), a.setConvertLog(false))
}

// setConvertLog writes the engine's configuration with or without a request to convert the logs. If the agent is
// killed and leaves the request behind, it has no effect on converted logs, and the next convergence removes it. The
// caller holds the turn.
func (a *Agent) setConvertLog(convert bool) error {
	a.mu.Lock()
	a.mu.convert = convert
	spec, stores := a.mu.spec, a.mu.stores
	a.mu.Unlock()
	return a.install(spec, stores)
}

// restartEngine restarts the engine with the newest binary and waits for the new process.
func (a *Agent) restartEngine(ctx context.Context) error {
	if err := a.needBootDisk(); err != nil {
		return err
	}
	if err := a.needDataDisks(ctx); err != nil {
		return err
	}
	a.judging.Lock()
	defer a.judging.Unlock()
	if err := a.installNewBinary(); err != nil {
		return err
	}
	before := a.pid()
	if err := a.sup.Restart(); err != nil {
		return err
	}
	if err := a.awaitEngine(ctx, before); err != nil {
		return err
	}
	return a.evaluateTrial(ctx)
}

// needDataDisks refuses a restart while the engine reports that a data disk hangs: it may be serving from its side disk, and
// its successor could not start. An engine that does not respond is restarted, because that may be its only remedy.
func (a *Agent) needDataDisks(ctx context.Context) error {
	process := a.sup.State().Process
	if process == nil {
		return nil
	}
	a.mu.Lock()
	spec := a.mu.spec
	a.mu.Unlock()
	engine, _, err := a.queryEngine(ctx, a.runs(process), spec)
	if err == nil && ours(spec, engine) {
		return refuseHungDisk(engine)
	}
	return nil
}

// refuseHungDisk returns the refusal of a restart if a data disk of the engine hangs. A disk that returns errors does not
// block the next process.
func refuseHungDisk(engine *api.NodeStores) error {
	for i := range engine.Stores {
		s := &engine.Stores[i]
		if health.LastingStall(s) && s.Failover.PrimaryError == "" {
			return &problem.Cause{What: "the engine was not restarted, because a data disk hangs", Why: "no engine can start until the disk of " + s.Path + " responds",
				Next: "Check the disk, and try again when it responds. If it is permanently gone, reboot the machine."}
		}
	}
	return nil
}

// Stop implements agentapi.Backend.
func (a *Agent) Stop(ctx context.Context) error {
	if err := a.sup.Stop(ctx); err != nil {
		return &problem.Cause{What: "the engine has not stopped yet", Why: err.Error(), Next: "The stop request is recorded, so no new engine will start. Check the node's disks."}
	}
	return nil
}

func (a *Agent) needSpec() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.spec == nil {
		return &problem.Cause{What: "there is no engine to start", Why: "the node has no spec yet", Next: "Send one with PUT /v1/spec."}
	}
	return nil
}

// awaitFirstConvergence waits until a new agent has checked the node. It starts no engine before that, so a restart would
// stop the adopted engine and report that none can start. If the check is slow, the request proceeds.
func (a *Agent) awaitFirstConvergence(ctx context.Context) error {
	select {
	case <-a.converged:
	case <-time.After(turnBound):
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}

// awaitEngine waits until a new engine responds, or clearly will not. before is the PID of the previous engine. An
// engine that does not come up is not an error: the status reports the reason.
func (a *Agent) awaitEngine(ctx context.Context, before int) error {
	ctx, cancel := context.WithTimeout(ctx, startBound+stopBound)
	defer cancel()
	err := a.sup.Until(ctx, func(s supervise.State) bool {
		return s.Process != nil && s.Process.PID != before || s.Process == nil && (!s.Ready || s.Failures > 0 || !s.Wanted)
	})
	if err != nil {
		if a.sup.State().Killed {
			return &problem.Cause{What: "the engine has not restarted yet", Why: supervise.ErrHeld.Error(), Next: "A new engine starts as soon as this one exits. Check the node's disks."}
		}
		return &problem.Cause{What: "the engine has not started yet", Why: err.Error(), Next: "The agent continues; GET /v1/status shows its progress."}
	}
	for {
		a.mu.Lock()
		spec, hash := a.mu.spec, a.mu.hash
		a.mu.Unlock()
		if e, _ := a.engine(ctx, spec, hash); e.State != agentapi.EngineStarting {
			return nil
		}
		if !retry.Sleep(ctx, 50*time.Millisecond) {
			return nil // the status reports that the engine is starting
		}
	}
}
