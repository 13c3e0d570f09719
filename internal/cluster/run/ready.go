// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// waitReady waits until every engine runs, a leader is known and a consistent read succeeds. It fails early with a
// node's own error if that node's problem persists.
func (w *Apply) waitReady(ctx context.Context) error { return w.waitFor(ctx, w.active()) }

// waitFor is waitReady for the named nodes. The leader need not be among them.
func (w *Apply) waitFor(ctx context.Context, names []string) error {
	w.Step("wait for a leader")
	since := map[string]time.Time{} // when each node's current problem began
	joins := map[string]time.Time{} // when each node began waiting to join; zero once that was reported
	tick := time.NewTicker(w.pollInterval())
	defer tick.Stop()
	var last error // why the cluster was not ready at the previous poll
	for {
		names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return w.members.whyUnavailable(name) != nil })
		nodes := observe.Agents(ctx, w.Platform, names)
		verdict := nodes.Health()
		why := notReady(nodes, verdict)
		if why == nil {
			if why = nodes.Linearizable(ctx, w.Platform); why == nil {
				w.Step("ready: node %s is the leader", verdict.Leaders[health.DefaultPartition])
				return nil
			}
			why = fmt.Errorf("no consistent read has succeeded yet: %w", why)
		}
		if ctx.Err() != nil && last != nil { // a canceled poll reveals nothing about the cluster
			why = last
		}
		last = why
		now := time.Now()
		for name, n := range nodes {
			if c := n.Status.Converging; n.Reachable() && c != nil {
				w.reportProgress(name, c)
				continue // the agent may be fixing the earlier problem
			}
			if waits := n.Waiting(); waits != "" {
				if at, ok := joins[name]; !ok {
					joins[name] = now
				} else if !at.IsZero() && now.Sub(at) >= gracePeriod {
					joins[name] = time.Time{}
					w.Step("node %s: it is not a full member of the cluster yet: %s", name, waits)
				}
			}
			err := cmp.Or(trouble(n, verdict), w.stillCutOff(name, verdict))
			if err == nil {
				if !slices.ContainsFunc(n.Partitions(), func(p api.Partition) bool { return p.Leader == "" }) { // a server that was removed runs briefly, too
					delete(since, name)
				}
				continue
			}
			if _, ok := since[name]; !ok {
				since[name] = now
			}
			if now.Sub(since[name]) >= w.gracePeriod(err)+readTime(n) && !w.skipBroken(name, err) {
				return err
			}
		}
		if slices.ContainsFunc(names, func(name string) bool { return nodes[name].Waiting() != "" }) {
			w.moveUnavailableLeaders(ctx)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", w.withFirewallAdvice(why), context.Cause(ctx))
		case <-tick.C:
		}
	}
}

var errCutOff = errors.New("the client reaches no leader")

// stillCutOff returns an error for a client node that was already broken, and does not reach the leader that the servers have.
func (w *Apply) stillCutOff(name string, verdict health.Verdict) error {
	cutOff := slices.ContainsFunc(verdict.Of(name), func(f health.Finding) bool { return f.Kind == health.CutOff })
	if cutOff && slices.Contains(w.members.brokenClients, name) {
		return fmt.Errorf("node %s: %w", name, errCutOff)
	}
	return nil
}

// readTime returns how long a starting engine may take to read its data, regardless of how its predecessor exited.
func readTime(n observe.Node) time.Duration {
	if n.Status.Engine.State != agentapi.EngineStarting {
		return 0
	}
	return n.Status.ReadTime()
}

var errNoLeader = errors.New("the cluster has no leader yet")

// withFirewallAdvice adds advice about firewalls to errNoLeader. On separate machines, a firewall is the usual reason why running
// engines elect no leader.
func (w *Apply) withFirewallAdvice(why error) error {
	if !errors.Is(why, errNoLeader) || !w.Want.Location.Remote() || len(w.Want.Nodes) < 2 {
		return why
	}
	return fmt.Errorf("%w (check that every machine accepts connections from the others on port %d; firewalld, as on RHEL, blocks them by default: firewall-cmd --permanent --add-port=%d/tcp)",
		why, w.Want.Ports.Server, w.Want.Ports.Server)
}

// notReady returns the first reason why the cluster cannot serve. A node's own problem takes precedence.
func notReady(nodes observe.Nodes, verdict health.Verdict) error {
	for _, name := range nodes.Names() {
		n, findings := nodes[name], verdict.Of(name)
		switch i := slices.IndexFunc(findings, health.Finding.NotReady); {
		case !n.Reachable():
			return fmt.Errorf("node %s: %w", name, n.Err)
		case n.Status.Converging != nil:
			return fmt.Errorf("node %s: %w", name, busy(n.Status.Converging))
		case i >= 0:
			return errors.New(findings[i].Problem())
		}
	}
	if verdict.Leaders[health.DefaultPartition] == "" {
		return errNoLeader
	}
	if findings := verdict.Of(""); len(findings) > 0 {
		return errors.New(findings[0].Problem())
	}
	return nil
}

// trouble returns why a node is not on its way to being ready, or nil.
func trouble(n observe.Node, verdict health.Verdict) error {
	switch engine := n.Status.Engine; {
	case !n.Reachable():
		return fmt.Errorf("node %s: %w", n.Name, n.Err)
	case n.EngineRunning():
		for _, f := range verdict.Of(n.Name) {
			if f.Kind == health.Quarantined || f.Kind == health.LostWrites {
				return &problem.Cause{What: f.Problem(), Next: f.Remedy}
			}
		}
		return nil
	case engine.State == agentapi.EngineStarting && engine.Restarts == 0: // its predecessor was stopped on request
	case engine.LastExit != "" && engine.State != agentapi.EngineHeld:
		return &observe.EngineError{Node: n.Name, LastExit: engine.LastExit}
	}
	return agentProblem(n)
}
