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
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/step"
)

// drainLease is how long a drain lasts beyond drain_time. It allows for the last health gate and for stopping the machine.
// If the apply is killed, the drain expires and the node returns to the load balancer.
const drainLease = 2*gracePeriodSSH + 2*time.Minute

// drainFirst extends a step that stops a node, so that it first takes the node out of the load balancer. The node is
// reached through the platform at.
func (w *Apply) drainFirst(s *step.Step, at platform.Platform, name string) *step.Step {
	if w.Want.Options.LoadBalancer.Enabled() {
		d := &drain{apply: w, at: at, node: name}
		s.Prepare, s.Cancel = d.run, d.cancel
	}
	return s
}

// stopEngineFirst makes a step that deletes a machine behind a load balancer stop its engine gracefully, so that no request
// depends on the guest's shutdown. The engine transfers leadership, completes blocking queries and closes idle connections.
func (w *Apply) stopEngineFirst(s *step.Step, name string) {
	if !w.Want.Options.LoadBalancer.Enabled() {
		return
	}
	agent, do := w.Platform.Node(name).Agent(), s.Do
	s.Do = func(ctx context.Context) error {
		if _, err := agent.Stop(ctx); err != nil {
			w.Step("node %s: its engine could not be stopped, and exits with its machine (%v)", name, err)
		}
		err := do(ctx)
		if err != nil {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), gracePeriodSystemd)
			defer cancel()
			_, _ = agent.Start(ctx) // the machine may be gone; the next apply starts the engine in any case
		}
		return err
	}
}

// drain takes one server out of the load balancer. The engines measure all durations, so the next apply can resume an
// interrupted drain.
type drain struct {
	apply     *Apply
	at        platform.Platform
	node      string
	requested bool
}

// run drains the node in two phases. It first waits until the load balancer has had time to see that the other servers are
// healthy. It then makes this server fail its health check, and waits until the load balancer has had time to notice.
func (d *drain) run(ctx context.Context) error {
	w := d.apply
	drainTime, rejoinTime := w.Want.Options.LoadBalancer.Times()
	nodes := d.observe(ctx)
	if !plan.NeedsDrain(nodes, d.node, drainTime) {
		return nil
	}
	if why := plan.MayDrain(nodes, d.node, rejoinTime); why != "" {
		w.Step("node %s: wait for the load balancer before draining it: %s", d.node, why)
		if err := d.await(ctx, plan.MayDrain, rejoinTime, plan.FirstCheckGrace+drainLease); err != nil {
			return fmt.Errorf("the load balancer may have no other backend: %w", err)
		}
	}
	w.Step("node %s: drain it for %v", d.node, drainTime)
	d.requested = true
	switch err := d.call(ctx, func(ctx context.Context, c *api.Client) error { return c.Drain(ctx, drainTime+drainLease) }); {
	case errors.Is(err, observe.ErrNoEngine): // it has stopped serving meanwhile
		return nil
	case err != nil:
		return fmt.Errorf("it could not be drained: %w", err)
	}
	return d.await(ctx, plan.IsDrained, drainTime, gracePeriodSSH)
}

// cancel returns the node to the load balancer.
func (d *drain) cancel(ctx context.Context) {
	if !d.requested {
		return
	}
	err := d.call(ctx, func(ctx context.Context, c *api.Client) error { return c.CancelDrain(ctx) })
	if err != nil && !errors.Is(err, observe.ErrNoEngine) {
		d.apply.Step("node %s: its drain could not be canceled, and expires within minutes (%v)", d.node, err)
	}
}

func (d *drain) observe(ctx context.Context) []plan.Node {
	names := d.apply.Want.Servers()
	if !slices.Contains(names, d.node) {
		names = append(names, d.node)
	}
	return plan.Nodes(d.apply.Want, observe.Agents(ctx, d.apply.cluster(), names))
}

// await polls until why returns no reason to wait. The expected duration is takes, and the timeout is takes plus slack.
func (d *drain) await(ctx context.Context, why func([]plan.Node, string, time.Duration) string, takes, slack time.Duration) error {
	gate := step.HealthGate(func(ctx context.Context) (string, error) { return why(d.observe(ctx), d.node, takes), nil })
	return gate.Wait(ctx, step.Options{GateTimeout: takes + slack, PollInterval: d.apply.pollInterval()})
}

// call sends a request to the node's engine.
func (d *drain) call(ctx context.Context, request func(context.Context, *api.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, gracePeriodSystemd)
	defer cancel()
	nodes := observe.Agents(ctx, d.at, []string{d.node})
	if n := nodes[d.node]; !n.Reachable() {
		return n.Err
	}
	c, err := nodes.Client(d.at)
	if err != nil {
		return err
	}
	defer c.Close()
	return request(ctx, c)
}
