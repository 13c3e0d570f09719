// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package observe

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// ErrNoEngine means that no engine is available to serve an API request.
var ErrNoEngine = errors.New("no engine of the cluster is running")

// Client returns an API client for the serving nodes, with the permissions of the machines' owner.
func (ns Nodes) Client(p platform.Platform) (*api.Client, error) { return ns.ClientWith(p, "") }

// ClientWith is like Client. If token is not empty, every request has its permissions instead.
func (ns Nodes) ClientWith(p platform.Platform, token string) (*api.Client, error) {
	cfg := ns.ClientConfig(p, ns.Serving())
	if len(cfg.Addresses) == 0 {
		return nil, ErrNoEngine
	}
	if token != "" {
		cfg.Header = http.Header{"X-Consul-Token": {token}}
	} else {
		cfg.Authorize = (&tokens{p: p}).add
	}
	var client *api.Client
	var previous atomic.Value // the address that was dialed last
	dial := cfg.DialContext
	cfg.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		// An idle connection keeps the tunnel to its machine in use, and the next machine may be waiting for a tunnel.
		if last := previous.Swap(address); last != nil && last != address {
			client.Close()
		}
		return dial(ctx, network, address)
	}
	client, err := api.New(cfg)
	return client, err
}

// ClientConfig returns how to reach the engines of the named nodes, without credentials.
//
// Each connection goes through the node's communicator, so an API on loopback is reachable. Nodes are addressed by name
// because with TLS they all have the same loopback address.
func (ns Nodes) ClientConfig(p platform.Platform, names []string) api.Config {
	cfg := api.Config{Host: "localhost"}
	own := map[string]string{} // maps name:port to the address on the node
	for _, name := range names {
		known := net.JoinHostPort(name, ns[name].httpPort())
		cfg.Addresses = append(cfg.Addresses, known)
		own[known] = ns[name].Status.Engine.HTTPAddress
	}
	cfg.DialContext = func(ctx context.Context, network, known string) (net.Conn, error) {
		address, ok := own[known]
		name, _, err := net.SplitHostPort(known)
		if !ok || err != nil {
			return nil, fmt.Errorf("%s is not among the nodes that were reached", known)
		}
		return p.Node(name).DialContext(ctx, network, address)
	}
	return cfg
}

// Serving names the running servers, leader first, or the client nodes if no server runs.
func (ns Nodes) Serving() []string {
	names := slices.DeleteFunc(ns.members(), func(name string) bool { return ns[name].httpPort() == "" })
	leader := ns.Leader()
	// Prefer servers: a node's local token is not valid in a request that a client node forwards.
	if servers := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return ns[name].Client() }); len(servers) > 0 {
		names = servers
	}
	slices.SortStableFunc(names, func(a, b string) int { return first(b == leader) - first(a == leader) })
	return names
}

// httpPort returns the port of the engine's API, or the empty string if the agent reports none.
func (n Node) httpPort() string {
	_, port, _ := net.SplitHostPort(n.Status.Engine.HTTPAddress)
	return port
}

// members names the nodes whose engine accepts requests. They need not know a leader: a request waits for one.
func (ns Nodes) members() []string {
	verdict := ns.Health()
	return slices.DeleteFunc(ns.Names(), func(name string) bool {
		return ns[name].Client() && ns[name].Status.Engine.Leader == "" || slices.ContainsFunc(verdict.Of(name), func(f health.Finding) bool {
			return f.NotReady() && f.Kind != health.CutOff && f.Kind != health.PartitionFailed
		})
	})
}

func first(is bool) int {
	if is {
		return 1
	}
	return 0
}

// Settings returns the explicitly set cluster settings, read from the leader.
func (ns Nodes) Settings(ctx context.Context, p platform.Platform) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(ctx, AgentTimeout)
	defer cancel()
	c, err := ns.Client(p)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	s, err := c.Settings(ctx)
	if e, ok := errors.AsType[*api.Error](err); ok && e.Status == http.StatusServiceUnavailable {
		return nil, fmt.Errorf("%w and ready: %w", ErrNoEngine, err) // a plan must still be able to start the other engines
	}
	if err != nil {
		return nil, err
	}
	set := map[string]string{}
	for _, name := range s.Set {
		if !settings.IsMaintained(name) { // the servers manage those, so an import must not adopt them
			set[name] = s.Settings[name]
		}
	}
	return set, nil
}

// Linearizable performs a consistent read on each partition, which requires a quorum, and returns the first failure.
func (ns Nodes) Linearizable(ctx context.Context, p platform.Platform) error {
	if closed := ns.AwaitingSetup(); len(closed) > 0 { // these nodes refuse key reads
		_, err := closed.Setup(ctx, p)
		return err
	}
	c, err := ns.Client(p)
	if err != nil {
		return err
	}
	defer c.Close()
	for _, name := range ns.Partitions() {
		read := api.Read{Consistency: api.Consistent}
		if name != health.DefaultPartition {
			read.Partition = name
		}
		if _, err = c.GetValue(ctx, "holdfast/ready", read); err != nil && !errors.Is(err, api.ErrNotFound) {
			return fmt.Errorf("partition %s: %w", name, err)
		}
	}
	return nil
}

// AwaitingSetup returns the servers that accept no clients until the cluster's restore and ACL setup are complete.
func (ns Nodes) AwaitingSetup() Nodes {
	closed := maps.Clone(ns)
	maps.DeleteFunc(closed, func(_ string, n Node) bool {
		return n.Status.Engine.Stores == nil || !n.Status.Engine.Stores.SetupPending
	})
	return closed
}

// BootstrapOpen reports whether the cluster is known to allow ACL bootstrap. current are the cluster's settings.
func (ns Nodes) BootstrapOpen(ctx context.Context, p platform.Platform, current map[string]string) bool {
	if current["acl.enabled"] != "true" || ns.Leader() == "" {
		return false
	}
	setup, err := ns.Setup(ctx, p)
	return err == nil && setup.ACLBootstrapOpen
}

// Setup returns the state of the cluster's setup as the leader has it.
func (ns Nodes) Setup(ctx context.Context, p platform.Platform) (api.Setup, error) {
	ctx, cancel := context.WithTimeout(ctx, AgentTimeout)
	defer cancel()
	c, err := ns.Client(p)
	if err != nil {
		return api.Setup{}, err
	}
	defer c.Close()
	return c.Setup(ctx)
}

// tokens caches the local token of each node's engine, which grants the machine's owner full access. Each agent is
// queried once.
type tokens struct {
	p  platform.Platform
	mu sync.Mutex
	of map[string]string // by node
}

// tokenTime limits the request for a token. If it fails, the API request is sent without a token and the engine reports
// the missing permission.
const tokenTime = 5 * time.Second

// add sets the token of the request's target node on r.
func (t *tokens) add(r *http.Request) {
	node := r.URL.Hostname()
	t.mu.Lock()
	defer t.mu.Unlock()
	secret, known := t.of[node]
	if !known {
		ctx, cancel := context.WithTimeout(r.Context(), tokenTime)
		defer cancel()
		answer, err := t.p.Node(node).Agent().EngineToken(ctx)
		if errors.Is(err, problem.ErrAgentUnreachable) || ctx.Err() != nil { // the next request asks again
			return
		}
		secret = answer.Token
		if t.of == nil {
			t.of = map[string]string{}
		}
		t.of[node] = secret
	}
	if secret != "" {
		r.Header.Set("X-Consul-Token", secret)
	}
}
