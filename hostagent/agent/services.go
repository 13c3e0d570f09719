// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/takeover"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/layout/disk"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/units"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// host converts a spec, and the mounts of its disks, to a units.Host.
func (a *Agent) host(spec *agentapi.Spec, mounts []disk.Mount, systemd int) units.Host {
	of := func(field, path string, d *agentapi.Disk) units.Disk {
		if d == nil {
			return units.Disk{Path: path}
		}
		for _, m := range mounts {
			if m.Field == field+".disk" {
				return units.Disk{Path: m.Where, UUID: m.UUID, FSType: m.FSType}
			}
		}
		return units.Disk{Path: d.Mount}
	}
	h := units.Host{
		Node: spec.Node, Binary: a.opts.Binary, Engine: a.program.Path(), Dir: a.opts.Dir, Buffering: spec.Log.Buffering, AgentLog: a.opts.LogFile,
		EngineWanted: a.sup == nil || a.sup.State().Wanted, Systemd: systemd, Backup: backupDirectory(spec),
		Client: spec.IsClient(), LogSinks: spec.LogSinks, ObserverKeys: spec.ObserverKeys, ConsulAgent: spec.ConsulAgent,
	}
	a.mu.Lock()
	h.Previous = a.mu.stores.previous(spec)
	a.mu.Unlock()
	for i, st := range spec.Stores {
		h.Stores = append(h.Stores, of(fmt.Sprintf("stores.%d", i), st.Path, st.Disk))
	}
	if spec.SideDisk != nil {
		side := of(sideField, spec.SideDisk.Path, spec.SideDisk.Disk)
		h.Side = &side
	}
	return h
}

// servicePlan compares the installed units and supporting files with those that the spec requires.
func (a *Agent) servicePlan(ctx context.Context, spec *agentapi.Spec, mounts []disk.Mount) (servicePlan, error) {
	var sys units.Local
	version, err := units.Version(ctx, sys)
	if err != nil {
		return servicePlan{}, err
	}
	set, err := units.Make(a.host(spec, mounts, version))
	if err != nil {
		return servicePlan{}, err
	}
	is, err := sys.Observe(ctx, set)
	if err != nil {
		return servicePlan{}, err
	}
	actions, err := units.MakePlan(set, is)
	if err != nil {
		return servicePlan{}, err
	}
	return servicePlan{slices.DeleteFunc(actions, isExcludedAction), set.Text(units.EngineUnit), is.Text(units.EngineUnit), is.Units[units.EngineUnit].NeedDaemonReload}, nil
}

// A servicePlan holds the actions that reconcile the services with a spec. unit is the desired content of the engine's
// unit, and file its content on disk. unread indicates that systemd has loaded a version other than the one on disk.
type servicePlan struct {
	actions    []units.Action
	unit, file string
	unread     bool
}

// isExcludedAction reports whether an action is left out of the service plan. The supervisor enables, disables and starts the
// engine, and the agent is already running.
func isExcludedAction(act units.Action) bool {
	switch act.Target {
	case units.EngineUnit:
		return act.Kind == units.Enable || act.Kind == units.Disable || act.Kind == units.Start
	case units.AgentUnit:
		return act.Kind == units.Start
	}
	return false
}

// userLocked creates the user that the engine runs as.
func (a *Agent) userLocked(ctx context.Context) []agentapi.Problem {
	if !a.opts.Systemd {
		return nil
	}
	var sys units.Local
	set := units.MakeUser(units.Host{})
	is, err := sys.Observe(ctx, set)
	var actions []units.Action
	if err == nil {
		actions, err = units.MakePlan(set, is)
	}
	if err == nil {
		err = units.Do(ctx, sys, actions, nil)
	}
	if err != nil {
		return []agentapi.Problem{problemOf("the engine's user does not exist", err, "See the error; the agent keeps retrying.")}
	}
	return nil
}

// servicesLocked writes and activates the units and their supporting files. It only reports necessary restarts: the
// engine's in the status, and others in the log.
func (a *Agent) servicesLocked(ctx context.Context, c *convergence, spec *agentapi.Spec, mounts []disk.Mount) []agentapi.Problem {
	if !a.opts.Systemd {
		return nil
	}
	c.inspecting(agentapi.PartServices, "compare the units with those of the spec")
	plan, err := a.servicePlan(ctx, spec, mounts)
	if err == nil {
		err = a.recordUnit(plan)
	}
	if err == nil {
		err = units.Do(ctx, units.Local{}, plan.actions, func(act units.Action) {
			switch {
			case act.Kind != units.NeedRestart:
				a.log.Info("services", "action", act.String())
				c.doing(serviceOperation(act))
			case act.Target != units.EngineUnit: // the unit record reports the engine's restart
				a.log.Info("a restart is needed for a changed file to take effect", "unit", act.Target, "why", act.Why)
			}
		})
	}
	if err != nil {
		return []agentapi.Problem{problemOf("the services are not installed", err, "See the error; the agent keeps retrying.")}
	}
	if err := a.admitObservers(spec); err != nil {
		c.nonBlocking, c.again = append(c.nonBlocking, problemOf("observers cannot connect", err, "See the agent's log, and restart the agent.")), true
	}
	return nil
}

// redirectLocked removes a redirect that the spec no longer has. It must precede the engine's configuration, which may return the
// node to the redirected ports.
func (a *Agent) redirectLocked(ctx context.Context, spec *agentapi.Spec) []agentapi.Problem {
	if !a.opts.Systemd {
		return nil
	}
	if err := takeover.Follow(ctx, a.opts.Dir, a.clientDir(), spec.ConsulAgent); err != nil {
		return []agentapi.Problem{problemOf("the ports of Consul's agent stay redirected", err, "The agent keeps retrying.")}
	}
	return nil
}

func serviceOperation(act units.Action) agentapi.Operation {
	return agentapi.Operation{Part: agentapi.PartServices, Text: act.String()}
}

// serviceOperations describes the actions, omitting the purely informational ones.
func serviceOperations(actions []units.Action) []agentapi.Operation {
	var all []agentapi.Operation
	for _, act := range actions {
		if act.Kind != units.NeedRestart {
			all = append(all, serviceOperation(act))
		}
	}
	return all
}

// operations returns, in order, what would be done on the machine for a spec after its provisioning steps, and the
// problems that would prevent it. If the spec must be rejected, err is an *problem.Cause.
func (a *Agent) operations(ctx context.Context, spec *agentapi.Spec, stores storesRecord, recreate bool) (ops []agentapi.Operation, problems []agentapi.Problem, err error) {
	var mounts []disk.Mount
	if a.opts.Systemd {
		at, err := a.place()
		if err != nil {
			return nil, nil, err
		}
		// If the user does not exist yet, any IDs will do: its directories have to be created in any case.
		s := diskSpec(spec, stores, max(at.UID, 0), max(at.GID, 0), recreate)
		if len(s.Disks) > 0 {
			plan, err := a.planDisks(ctx, s)
			sure := slices.DeleteFunc(disk.Refusals(err), func(r *disk.Refusal) bool { return r.Unsure })
			if len(sure) > 0 {
				return ops, diskProblems(err), refusalOf(sure...)
			}
			if err != nil {
				return ops, diskProblems(err), nil
			}
			for _, field := range plan.Lost {
				ops = append(ops, lostStore(spec, strings.TrimSuffix(field, ".disk")))
			}
			ops, mounts, problems = append(ops, diskOperations(plan.Steps)...), plan.Mounts, ephemeralProblems(plan)
		}
	}
	ops = append(ops, a.certs.Pending(spec)...)
	ops = append(ops, a.certs.PendingSignature(spec)...)
	if a.opts.Systemd {
		plan, err := a.servicePlan(ctx, spec, mounts)
		if e, ok := errors.AsType[*problem.Cause](err); ok {
			return ops, []agentapi.Problem{problemOf("", e, "")}, e
		}
		if err != nil {
			return ops, []agentapi.Problem{problemOf("the services cannot be inspected", err, "See the error.")}, nil
		}
		services := serviceOperations(plan.actions)
		if len(services) > 0 {
			services[0].Restart = a.restartsFor(plan)
		}
		ops = append(ops, services...)
	}
	return ops, problems, nil
}
