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

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/rotation"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// poolNode is the apply of one node of a pool.
type poolNode struct {
	*Apply

	name    string
	servers Servers
}

func (p *Pool) node(name string) poolNode {
	return poolNode{name: name, servers: p.Servers, Apply: &Apply{Platform: p.Platform, ID: p.ID, Want: p.Want.Only(name), Plan: p.approved(name),
		Secrets: p.Secrets, Certificates: p.Certificates, Step: p.Step, made: p.seen.Machines, sources: p.sources}}
}

// reconnectNode gives a node the cluster's own CA, its servers, and the pool's name and claim. The rest of its spec stays.
func (p *Pool) reconnectNode(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, p.Want.Pool.NodeTimeout)
	defer cancel()
	n := p.node(name)
	ctx, done, err := n.acquireLease(ctx)
	if err != nil {
		return err
	}
	defer done()
	agent := n.Platform.Node(name).Agent()
	st, err := agent.Status(ctx) // another apply may have held the lease
	if err != nil || st.Spec == nil {
		return err
	}
	pool := spec.PoolOf(st.Spec)
	if err := platform.CheckPool(name, pool, p.Want.Pool.Name); err != nil {
		return err
	}
	claimed := spec.ClaimOf(st.Spec)
	if claimed.After(p.Want.Pool.Claim) {
		return plan.PoolAdopted(pool)
	}
	if n.Want.HasOwnCA() {
		if err := n.followCA(ctx); err != nil {
			return err
		}
	}
	if pool != "" && claimed.Equal(p.Want.Pool.Claim) && slices.Equal(st.Spec.Servers, p.Servers.Servers) {
		return nil
	}
	st.Spec.Servers = p.Servers.Servers
	st.Spec.NodeMeta = platform.MarkPool(st.Spec.NodeMeta, p.Want.Pool.Name, p.ID, p.Want.Pool.Claim)
	due, err := n.dueSteps(ctx, st.Spec, nil)
	if err != nil {
		return err
	}
	if len(due) > 0 {
		return errStepsDue
	}
	_, err = agent.PutSpec(ctx, st.Spec, nil) // new secrets would run steps
	return err
}

var errStepsDue = errors.New("any spec would run its pending provisioning steps")

// convergeNode runs the stages of an apply that concern a client node.
func (p *Pool) convergeNode(ctx context.Context, name string, binary func() (string, error)) (err error) {
	timeout := p.Want.Pool.NodeTimeout
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("node_timeout (%v) has expired", timeout))
	defer cancel()
	if err := p.obstacles[name]; err != nil {
		return err
	}
	n := p.node(name)
	if !p.seen.Nodes[name].Reachable() {
		n.members.silent = []string{name}
	}
	stages := []func(context.Context) error{n.awaitAllIdle, n.followCA, n.specs, n.awaitEngine, n.restart, n.awaitLeader}
	_, exists := p.seen.Machines[name]
	needed := onNode(p.needed, name)
	if !exists || len(needed.In(plan.StageMachines))+len(needed.Of(plan.KindReboot, plan.KindNarrow)) > 0 {
		n.Binary, err = binary()
		if err != nil {
			return err
		}
		var release func()
		n.Platform, release, err = p.Dedicated(n.Want)
		if err != nil {
			return err
		}
		defer release()
		stages = append(slices.Insert(stages, 0, n.provideMachine), n.rebootMachine, n.narrow)
	}
	ctx, done, err := n.acquireLease(ctx)
	if err != nil {
		return err
	}
	defer done()
	for _, execute := range stages {
		if err := execute(ctx); err != nil {
			return n.withFirstCauses(ctx, err)
		}
	}
	return nil
}

func (n poolNode) provideMachine(ctx context.Context) (err error) {
	n.made, err = n.machines(ctx)
	if err != nil {
		return err
	}
	now := plan.Owners{}.With(n.ID, observe.Agents(ctx, n.Platform, n.active())) // its agent responds now
	if conflict := n.servers.Conflict(n.Want, now); conflict != nil {
		return conflict
	}
	return nil
}

func (n poolNode) rebootMachine(ctx context.Context) error {
	if !n.reboots.held {
		return nil
	}
	n.reboots.released = true
	if err := n.provideMachine(ctx); err != nil {
		return err
	}
	return n.awaitLeader(ctx)
}

// followCA installs the node's CAs and certificate. It neither creates a CA nor advances a rotation, which takes all servers.
func (n poolNode) followCA(ctx context.Context) error {
	if !n.Want.HasOwnCA() {
		return n.certify(ctx)
	}
	signer := n.servers.Platform.Node(n.servers.source).Agent()
	has, err := signer.PKI(ctx)
	if err == nil && len(has.CAs) == 0 {
		err = rotation.ErrNoKey
	}
	if err != nil {
		return fmt.Errorf("certificates: server %s: %w", n.servers.source, err)
	}
	own := rotation.ClientNode{Hosts: n.Want.TLS.CertificateHosts(n.name, n.made[n.name].Address), Rotation: n.Want.TLS.Rotation}
	want := rotation.Want{Cluster: agentapi.Cluster{Name: n.Want.Name, ID: n.ID}, Hold: len(has.CAs) > 1, Clients: map[string]rotation.ClientNode{n.name: own}}
	agents := map[string]rotation.Agent{n.servers.source: signer, n.name: n.Platform.Node(n.name).Agent()}
	return rotation.Run(ctx, agents, want, n.reportCertificates)
}

// awaitEngine waits until the engine runs, so that it is known whether it needs a restart.
func (n poolNode) awaitEngine(ctx context.Context) error { return n.await(ctx, false) }

// awaitLeader waits until the node serves.
func (n poolNode) awaitLeader(ctx context.Context) error { return n.await(ctx, true) }

// await fails early if a problem of the node persists, and also if the agent cannot apply the spec next to a running engine.
func (n poolNode) await(ctx context.Context, needsLeader bool) error {
	lastWell := time.Now()
	waitsFor := "its engine does not run"
	for {
		nodes := observe.Agents(ctx, n.Platform, n.active())
		is := nodes[n.name]
		err := cmp.Or(trouble(is, nodes.Health()), agentProblem(is))
		switch {
		case ctx.Err() != nil, is.Status.Converging != nil:
		case err != nil && time.Since(lastWell) >= n.gracePeriod(err):
			return err
		case err != nil:
			waitsFor = err.Error()
		case !is.EngineRunning():
			lastWell = time.Now()
		case needsLeader && is.Status.Engine.Leader == "":
			lastWell = time.Now()
			waitsFor = "it reaches no leader"
		default:
			return nil
		}
		if !retry.Sleep(ctx, n.pollInterval()) {
			return fmt.Errorf("%s: %w", waitsFor, context.Cause(ctx))
		}
	}
}
