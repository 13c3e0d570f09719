// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/certs"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/status"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/supervise"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/units"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

// Status implements agentapi.Backend.
func (a *Agent) Status(ctx context.Context) agentapi.Status {
	st, _ := a.observe(ctx)
	return st
}

// observe returns the status, and whether a data or side disk did not respond.
func (a *Agent) observe(ctx context.Context) (_ agentapi.Status, stalled bool) {
	st, hung := a.observeHost(ctx)
	st.Problems = append(st.Problems, slices.Concat(engineProblems(st.Engine), hung, a.deliveryProblems(st.Engine))...)
	if st.Engine.State == agentapi.EngineRunning && st.Spec.IsClient() {
		var err error
		st.Engine.Leader, err = status.Leader(ctx, st.Engine.HTTPAddress, engineQueryTimeout)
		if err != nil {
			st.Problems = append(st.Problems, passing(problemOf("this client node cannot reach a leader", err, "It keeps retrying. Check that the servers have a leader, and that this machine can reach them.")))
		}
	}
	return st, len(hung) > 0
}

// engineProblems repeats what a running engine reports.
func engineProblems(e agentapi.Engine) []agentapi.Problem {
	if e.Stores == nil {
		return nil
	}
	all := failoverProblems(e.Stores)
	for _, p := range e.Stores.Problems {
		all = append(all, agentapi.Problem{What: p.What, Why: p.Why, Next: p.Next + ".", At: time.Now(), Beside: true, Kind: p.Kind})
	}
	return all
}

// observeHost returns the status with the problems that only the agent finds. Data and side disks that did not respond, which an
// engine notices too, are in hung.
func (a *Agent) observeHost(ctx context.Context) (_ agentapi.Status, hung []agentapi.Problem) {
	a.mu.Lock()
	spec, hash, record := a.mu.spec, a.mu.hash, a.mu.stores
	problems := append([]agentapi.Problem{}, a.mu.problems...)
	steps := a.mu.steps.status // replaced, never mutated
	a.mu.Unlock()
	problems = append(problems, a.ownProblems()...)
	st := agentapi.Status{
		Provision: steps,
		Agent:     agentapi.Agent{Version: a.opts.Version, SHA256: a.sum(), PID: os.Getpid(), StartedAt: a.started, AcceptsOptions: true, SupportsSetup: true},
		Spec:      spec,
		Engine:    agentapi.Engine{State: agentapi.EngineNone, Wanted: wanted(a.sup.State())},
		Stores:    []agentapi.StoreStatus{},
	}
	own := build.Own()
	st.Agent.Level, st.Agent.Release = own.Level, own.Release
	st.PKI = a.certs.Known()
	st.Soaking = a.soaking.pending.Load()
	if spec == nil {
		st.Problems = problems
		return st, nil
	}
	st.Node = spec.Node
	if c := a.currentConvergence(); c != nil {
		st.Converging = c.status()
	}

	var paths []string
	for _, s := range spec.Stores {
		paths = append(paths, s.Path)
	}
	var wg sync.WaitGroup
	var errs, sideErrs []error
	wg.Go(func() { st.Stores, errs = a.dirs.Look(paths) })
	if spec.SideDisk != nil {
		wg.Go(func() {
			var sides []agentapi.StoreStatus
			sides, sideErrs = a.side.Look([]string{spec.SideDisk.Path})
			st.Side = &sides[0]
		})
	}
	var more []agentapi.Problem
	wg.Go(func() { st.Engine, more = a.engine(ctx, spec, hash) })
	wg.Wait()
	for i := range st.Stores {
		st.Stores[i].ID = cmp.Or(st.Stores[i].ID, record.id(st.Stores[i].Path)) // its identity may be damaged
	}
	problems = append(problems, more...)
	problems = append(problems, a.refused()...)
	st.Rates, more = a.speed.Status(spec)
	problems = append(problems, more...)
	problems = append(problems, sharedDevices(spec, &st, a.started)...)
	problems = append(problems, a.sharedControllers(spec, &st)...)
	problems = append(problems, certs.Problems(st.PKI, a.started)...)
	for _, err := range slices.Concat(errs, sideErrs) {
		switch {
		case err == nil, errors.Is(err, os.ErrNotExist) && (st.Converging != nil || len(a.problemsNow()) > 0):
			// The directory is being created, or the convergence has reported it.
		case errors.Is(err, status.ErrNoAnswer):
			hung = append(hung, problemOf("a disk is unresponsive", err, "Check the disk; the status shows its last known state."))
		default:
			problems = append(problems, problemOf("a directory cannot be inspected", err, "See the error."))
		}
	}
	st.Problems = problems
	return st, hung
}

func (a *Agent) problemsNow() []agentapi.Problem {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.problems
}

func wanted(s supervise.State) string {
	if s.Wanted {
		return agentapi.EngineRunning
	}
	return agentapi.EngineStopped
}

// engine observes the engine's process and queries its API.
func (a *Agent) engine(ctx context.Context, spec *agentapi.Spec, hash string) (agentapi.Engine, []agentapi.Problem) {
	sup := settled(ctx, a.sup)
	e := agentapi.Engine{Wanted: wanted(sup), Restarts: sup.Restarts, LastExit: sup.LastExit, HTTPAddress: httpAddress(spec)}
	var problems []agentapi.Problem
	if sup.Err != nil {
		problems = append(problems, passing(problemOf("the engine cannot be started or stopped", sup.Err, "The agent keeps retrying.")))
	}
	p := sup.Process
	if p == nil {
		e.State = stateWithoutProcess(sup)
		if sup.Idle {
			problems = append(problems, problemOf("the engine is not running", errors.New("systemd stopped it without a request to the agent: it was stopped manually, or a required mount disappeared"),
				"See journalctl -u "+units.EngineUnit+"; an apply or an agent restart starts it."))
		}
		return e, problems
	}
	e.PID, e.StartedAt = p.PID, p.StartedAt
	run := a.runs(p)
	e.State = agentapi.EngineHeld
	if !sup.Killed {
		e.State = agentapi.EngineStarting
		stores, address, err := a.queryEngine(ctx, run, spec)
		switch {
		case err == nil && !ours(spec, stores):
			problems = append(problems, problemOf("another engine responds at "+address,
				fmt.Errorf("it is node %q of cluster %s", stores.Node, stores.ClusterID), "Stop it, or give this node another address or port."))
		case err == nil:
			e.State, e.Stores, e.Version, e.HTTPAddress = agentapi.EngineRunning, stores, stores.Version, address
			run.config, stores.Config = stores.Config, nil // the status shows the differences instead of the whole configuration
			run = a.learn(run, stores.ConfigHash)
		}
	} else {
		problems = append(problems, problemOf("the engine was killed but has not exited", supervise.ErrHeld, "Check the node's disks. No other engine starts until it exits."))
	}
	d := a.drift(run.config, spec)
	e.RestartRequired, e.Overridden = a.restartRequired(run, d, spec, hash, e.Version), d.overrides()
	return e, slices.Concat(problems, d.problems(), a.otherProgram.problems())
}

// exitGracePeriod is how long a killed process may take to exit before it is reported as held.
const exitGracePeriod = 200 * time.Millisecond

// settled returns the supervisor's state, waiting briefly if the process appears killed. The kernel terminates the
// threads of an exiting process with SIGKILL, so a normal exit briefly looks like a killed process that is stuck.
func settled(ctx context.Context, sup supervisor) supervise.State {
	if s := sup.State(); !s.Killed {
		return s
	}
	ctx, cancel := context.WithTimeout(ctx, exitGracePeriod)
	defer cancel()
	_ = sup.Until(ctx, func(s supervise.State) bool { return !s.Killed }) // after a timeout, report the state as it is
	return sup.State()
}

// ours reports whether the engine belongs to this node. A client node does not know its cluster ID until a server
// responds.
func ours(spec *agentapi.Spec, s *api.NodeStores) bool {
	return s.Node == spec.Node && s.NodeID == engineconfig.NodeID(spec.Cluster.ID, spec.Node) && (s.ClusterID == spec.Cluster.ID || spec.IsClient() && s.ClusterID == "")
}

// stateWithoutProcess returns the state of an engine that has no process.
func stateWithoutProcess(s supervise.State) string {
	switch {
	case !s.Wanted:
		return agentapi.EngineStopped
	case s.Failures > 0 || !s.Ready:
		return agentapi.EngineFailed
	default:
		return agentapi.EngineStarting
	}
}

// httpAddress returns the address at which the agent reaches the engine over plain HTTP. With TLS enabled, it is a
// loopback address.
func httpAddress(spec *agentapi.Spec) string { return engineconfig.HTTPAddress(spec) }
