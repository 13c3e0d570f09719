// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package observe

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// EngineUnresponsive is the state that Settled gives an engine whose API accepts connections and does not respond.
// Agents report such an engine as starting.
const EngineUnresponsive = "unresponsive"

const (
	// settling is how long a transient finding must last to be reported, and how long an engine may take to respond.
	settling      = 5 * time.Second
	settlingEvery = 300 * time.Millisecond
)

// Settled is Agents without the noise of restarts, elections and busy machines. It queries the nodes with transient
// findings again until these clear, for a few seconds at most. A healthy cluster is queried once.
func Settled(ctx context.Context, p platform.Platform, names []string) Nodes {
	nodes := Agents(ctx, p, names)
	deadline := time.Now().Add(settling)

	probing, stop := context.WithCancel(ctx)
	defer stop()
	probes, first := nodes.probe(probing, p), maps.Clone(nodes)

	for again := nodes.unsettled(); len(again) > 0 && time.Now().Before(deadline); again = nodes.unsettled() {
		if !retry.Sleep(ctx, settlingEvery) {
			return nodes
		}
		fresh := Agents(ctx, p, again)
		if ctx.Err() != nil { // an interrupted query reports nodes as unreachable
			return nodes
		}
		maps.Copy(nodes, fresh)
	}
	for name, hung := range probes {
		if n := nodes[name]; n.starting() && n.Status.Engine.PID == first[name].Status.Engine.PID && hung() {
			n.Status.Engine.State = EngineUnresponsive
			nodes[name] = n
		}
	}
	return nodes
}

// Unresponsive returns those of the named nodes whose engine is hung. It waits only for engines that did not respond to
// their agent.
func Unresponsive(ctx context.Context, p platform.Platform, names []string) []string {
	probes := Agents(ctx, p, names).probe(ctx, p)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(probes)), func(name string) bool { return !probes[name]() })
}

// probe probes the engines that did not respond to their agent. An agent waits for less than a second, which is too
// short to call an engine hung.
func (ns Nodes) probe(ctx context.Context, p platform.Platform) map[string]func() bool {
	probes := map[string]func() bool{}
	for name, n := range ns {
		if n.starting() {
			probes[name] = probe(ctx, p.Node(name), n.Status.Engine.HTTPAddress)
		}
	}
	return probes
}

func (n Node) starting() bool {
	return n.Reachable() && n.Status.Converging == nil && n.Status.Engine.State == agentapi.EngineStarting
}

// unsettled returns the nodes that are worth another query. That excludes nodes whose agent is converging, which can
// take minutes, and those that did not respond.
func (ns Nodes) unsettled() []string {
	findings := ns.Health().Findings
	return slices.DeleteFunc(ns.Names(), func(name string) bool {
		n := ns[name]
		return !n.Reachable() || n.Status.Converging != nil || !slices.ContainsFunc(findings, func(f health.Finding) bool {
			return f.Transient && f.Severity != health.Notice && (f.Node == name || f.Node == "" || f.Kind == health.CutOff && n.leads(f.Partition))
		})
	})
}

// probe requests the status of an engine in the background, and returns a function that waits to learn whether it is
// hung. An engine opens its port only once it has started, so one that is still reading its data refuses the connection.
func probe(ctx context.Context, node platform.Communicator, address string) (hung func() bool) {
	result := make(chan bool, 1) // one result, whether it is awaited or not
	go func() {
		var connected atomic.Bool
		c, err := api.New(api.Config{Addresses: []string{address}, DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := node.DialContext(ctx, network, address)
			connected.Store(err == nil)
			return conn, err
		}})
		if err != nil {
			result <- false
			return
		}
		defer c.Close()
		request, cancel := context.WithTimeout(ctx, settling)
		defer cancel()
		_, err = c.Stores(request)
		result <- err != nil && connected.Load() && ctx.Err() == nil && errors.Is(request.Err(), context.DeadlineExceeded)
	}()
	return func() bool { return <-result }
}
