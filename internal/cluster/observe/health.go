// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package observe

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// Health returns the verdict on the cluster. The roles come from the nodes' specs, so they are those in effect.
func (ns Nodes) Health() health.Verdict { return ns.HealthAs(ns.roles()) }

// HealthAs is Health with the given roles.
func (ns Nodes) HealthAs(roles map[string]health.Role) health.Verdict {
	all := make([]health.Node, 0, len(ns))
	for _, name := range ns.Names() {
		all = append(all, ns[name].health(roles[name]))
	}
	return ns.withExternalRemedies(health.Judge(all, time.Now()))
}

var errNoMachine = errors.New("its machine does not exist")

// WithMissing adds the nodes that the specs name and ns lacks, as unreachable.
// It adds client nodes only if clients is set.
func (ns Nodes) WithMissing(clients bool) Nodes {
	all := maps.Clone(ns)
	for name, role := range ns.roles() {
		if _, ok := all[name]; !ok && (clients || role != health.Client) {
			all[name] = Node{Name: name, Err: errNoMachine}
		}
	}
	return all
}

// roles returns the role of each node that a spec names. A node's own spec takes precedence.
func (ns Nodes) roles() map[string]health.Role {
	roles := map[string]health.Role{}
	for _, name := range ns.Names() {
		spec := ns[name].Status.Spec
		if spec == nil {
			continue
		}
		set := func(node string, role health.Role) {
			if _, known := roles[node]; !known || node == name {
				roles[node] = role
			}
		}
		for _, s := range spec.Servers {
			if s.Voter {
				set(s.Name, health.Voter)
			} else {
				set(s.Name, health.NonVoter)
			}
		}
		for _, c := range spec.Clients {
			set(c.Name, health.Client)
		}
		if spec.IsClient() {
			set(name, health.Client)
		}
	}
	return roles
}

func (n Node) health(role health.Role) health.Node {
	h := health.Node{Name: n.Name, Role: role, HostAgent: true}
	if !n.Reachable() {
		h.Reason = n.Err.Error()
		return h
	}
	engine := n.Status.Engine
	converging := n.Status.Converging != nil
	switch engine.State {
	case agentapi.EngineRunning:
		h.Engine, h.Report, h.Leaderless = health.Running, engine.Stores, n.Client() && engine.Leader == ""
	case agentapi.EngineStarting:
		h.Engine = health.Starting
	case EngineUnresponsive:
		h.Engine = health.Unresponsive
	case agentapi.EngineHeld:
		h.Engine = health.Held
	default:
		h.Engine = health.Stopped
		if engine.State == agentapi.EngineFailed && engine.LastExit != "" && !converging {
			h.Engine, h.Reason = health.Exited, exitReason(engine.LastExit)
		}
	}
	h.Host = n.expiredExternal(time.Now())
	// A convergence in progress may fix the problems of the previous one.
	for _, p := range slices.Backward(n.Status.Problems) {
		if superseded := converging && !p.Beside || p.Passing && h.Leaderless; !superseded {
			h.Host = append(h.Host, hostFinding(p, n.EngineRunning()))
		}
	}
	return h
}

// hostFinding converts an agent's problem. A problem that has no kind and does not hinder the engine, such as a slow side
// disk, becomes advice. So do the problems that agents repeat from the engine's report.
func hostFinding(p agentapi.Problem, running bool) health.Finding {
	f := health.Finding{Kind: health.KindOf(p.Kind), Severity: health.Warning, Summary: p.What, Detail: p.Why, Remedy: p.Next}
	f.Transient = p.Passing || running && !p.Beside
	if p.Beside && p.Kind == "" || f.Kind == health.NotLocked {
		f.Severity = health.Notice
	}
	return f
}
