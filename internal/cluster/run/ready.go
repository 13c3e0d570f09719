// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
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

// waitReady waits until every engine runs, a leader is known and a read through a
// majority succeeds. It ends early with the words of a node that does not get there.
func (w *Apply) waitReady(ctx context.Context) error {
	w.Step("wait for a leader")
	since := map[string]time.Time{} // by node: since when it has been in trouble
	joins := map[string]time.Time{} // by node: since when it has waited for its place, zero once that was told
	tick := time.NewTicker(w.every())
	defer tick.Stop()
	var last error // why it was not ready when it was last looked at
	for {
		nodes := observe.Agents(ctx, w.Platform, w.Want.Names())
		verdict := nodes.Health()
		why := notReady(nodes, verdict)
		if why == nil {
			if why = nodes.Linearizable(ctx, w.Platform); why == nil {
				w.Step("ready: node %s is the leader", nodes.Leader())
				return nil
			}
			why = fmt.Errorf("no consistent read has succeeded yet: %w", why)
		}
		if ctx.Err() != nil && last != nil { // a look that was cut off says nothing of the cluster
			why = last
		}
		last = why
		now := time.Now()
		for name, n := range nodes {
			if c := n.Status.Converging; n.Reachable() && c != nil {
				w.tell(name, c)
				continue // what was wrong before may be mended by it, or come again
			}
			if waits := n.Waiting(); waits != "" {
				if at, ok := joins[name]; !ok {
					joins[name] = now
				} else if !at.IsZero() && now.Sub(at) >= patience {
					joins[name] = time.Time{}
					w.Step("node %s: it is not a full member of the cluster yet: %s", name, waits)
				}
			}
			err := trouble(n, verdict)
			if err == nil {
				if !slices.ContainsFunc(n.Partitions(), func(p api.Partition) bool { return p.Leader == "" }) { // a server that was removed runs briefly, too
					delete(since, name)
				}
				continue
			}
			if _, ok := since[name]; !ok {
				since[name] = now
			}
			if now.Sub(since[name]) >= w.patience(err)+reading(n) {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", w.apart(why), context.Cause(ctx))
		case <-tick.C:
		}
	}
}

// reading is how long a node's engine may be at its data, however the one before it ended.
func reading(n observe.Node) time.Duration {
	if n.Status.Engine.State != agentapi.EngineStarting {
		return 0
	}
	return n.Status.ReadTime()
}

var errNoLeader = errors.New("the cluster has no leader yet")

// apart adds to the lack of a leader what it mostly comes from where machines are several: all engines run, and a firewall is
// between them.
func (w *Apply) apart(why error) error {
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
	if verdict.Leaders[observe.DefaultPartition] == "" {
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
			if f.Kind == health.Quarantined {
				return &problem.Cause{What: f.Problem(), Next: f.Remedy}
			}
		}
		return nil
	case engine.State == agentapi.EngineStarting && engine.Restarts == 0: // its predecessor was stopped on request
	case engine.LastExit != "" && engine.State != agentapi.EngineHeld:
		return &observe.EngineError{Node: n.Name, LastExit: engine.LastExit}
	}
	var passes error                                       // told where nothing else hinders it
	for _, p := range slices.Backward(n.Status.Problems) { // the newest first
		err := fmt.Errorf("node %s: %w", n.Name, &agentapi.Error{What: p.What, Why: p.Why, Next: p.Next})
		switch {
		case p.Beside:
		case !p.Passing:
			return err
		case passes == nil:
			passes = passingError{err}
		}
	}
	return passes
}

// passingError is what an agent tries again by itself.
type passingError struct{ error }

func (e passingError) Unwrap() error { return e.error }
