// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package reach

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// These limit how long the other nodes may take once the leader has been reached, and once any server has.
const (
	afterLeader = 2 * time.Second
	afterServer = 8 * time.Second
)

// API returns how to reach the API of the given nodes, in their order, or else of the servers, with the leader first. It omits
// the nodes that do not respond. If owner is set, requests have the permissions of the machines' owner, or of an observer.
func (c *Cluster) API(ctx context.Context, nodes []string, owner bool) (api.Config, error) {
	var names []string
	for _, node := range nodes {
		name, err := c.find(node)
		if err != nil {
			return api.Config{}, err
		}
		names = append(names, name)
	}
	if len(nodes) == 0 {
		names = c.servers()
	}
	seen, tokens := c.contact(ctx, names, owner && !c.observer, len(nodes) > 0)
	if len(nodes) == 0 {
		names = preferred(seen)
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !seen[name].EngineRunning() })
	if len(names) == 0 {
		return api.Config{}, noEngine(seen)
	}
	for _, name := range names {
		if first := names[0]; clusterOf(seen[name]) != clusterOf(seen[first]) {
			return api.Config{}, &problem.Cause{What: "the machines do not form one cluster", Why: "nodes " + first + " and " + name + " belong to different ones",
				Next: "Use the current location of the holdfast_cluster."}
		}
	}
	// A client keeps idle connections, and each of them a tunnel.
	cfg := seen.ClientConfig(c.platform, names[:min(len(names), model.MaxTunnels)])
	cfg.AlwaysAuthorize = true
	cfg.Authorize = func(r *http.Request) {
		if token := tokens[r.URL.Hostname()]; token != "" {
			r.Header.Set("X-Consul-Token", token)
		}
		// An agent returns keys to observers without their values, which a command would print as empty. It refuses a request
		// that names the value.
		if c.observer && strings.HasPrefix(r.URL.Path, "/v1/kv/") {
			r.URL.RawQuery = strings.TrimPrefix(r.URL.RawQuery+"&raw", "&")
		}
	}
	return cfg, nil
}

func clusterOf(n observe.Node) (id string) {
	if n.Status.Spec == nil {
		return ""
	}
	return n.Status.Spec.Cluster.ID
}

// servers returns the nodes that may be servers, or all nodes if none is.
func (c *Cluster) servers() []string {
	all := slices.Sorted(maps.Keys(c.members))
	if servers := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return c.members[name].client }); len(servers) > 0 {
		return servers
	}
	return all
}

// preferred orders the nodes for requests. It includes servers that are not ready, because their status tells why.
func preferred(seen observe.Nodes) []string {
	names := seen.Serving()
	for _, name := range seen.Names() {
		if !seen[name].Client() && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// contact queries the agents of nodes concurrently, and fetches their owner tokens if those are wanted. Unless all is set,
// it stops waiting some time after it has reached the engine of a server.
func (c *Cluster) contact(ctx context.Context, names []string, withTokens, all bool) (observe.Nodes, map[string]string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var timers []*time.Timer
	var mu sync.Mutex // guards timers, seen and tokens
	seen, tokens := observe.Nodes{}, map[string]string{}
	var wg sync.WaitGroup
	for _, name := range names {
		wg.Go(func() {
			n, token := c.query(ctx, name, withTokens)
			mu.Lock()
			defer mu.Unlock()
			seen[name], tokens[name] = n, token
			switch {
			case all:
			case seen.Leader() == name:
				timers = append(timers, time.AfterFunc(afterLeader, cancel))
			case n.EngineRunning() && !n.Client():
				timers = append(timers, time.AfterFunc(afterServer, cancel))
			}
		})
	}
	wg.Wait()
	for _, timer := range timers {
		timer.Stop()
	}
	return seen, tokens
}

// query returns the status of a node, and its owner token.
func (c *Cluster) query(ctx context.Context, name string, withToken bool) (observe.Node, string) {
	if err := c.members[name].err; err != nil {
		return observe.Node{Name: name, Err: err}, ""
	}
	node := c.platform.Node(name)
	defer platform.Reserve(ctx, node)()
	if c.logins != nil { // a login may outlast the agent's timeout, and only its own error has the cause
		if err := c.logins.LogIn(ctx, name); err != nil {
			return observe.Node{Name: name, Err: err}, ""
		}
	}
	n := observe.Agents(ctx, c.platform, []string{name})[name]
	if n.Reachable() && n.Status.Node != name { // its address may have been given to another machine
		return observe.Node{Name: name, Err: fmt.Errorf("its machine is that of node %q", n.Status.Node)}, ""
	}
	if !withToken || !n.EngineRunning() {
		return n, ""
	}
	ctx, cancel := context.WithTimeout(ctx, observe.AgentTimeout)
	defer cancel()
	owner, err := node.Agent().EngineToken(ctx)
	if err != nil { // without it, lists would silently lack entries
		return observe.Node{Name: name, Err: fmt.Errorf("fetch the owner token: %w", err)}, ""
	}
	c.awaitToken(ctx, n, owner.Token)
	return n, owner.Token
}

// An agent creates its token on the first request, and a busy engine reads it only once a second.
const (
	tokenWait  = 1500 * time.Millisecond
	tokenPause = 200 * time.Millisecond
)

// awaitToken waits briefly until the engine of a node knows the token. The requests that follow report any error.
func (c *Cluster) awaitToken(ctx context.Context, n observe.Node, token string) {
	ctx, cancel := context.WithTimeout(ctx, tokenWait)
	defer cancel()
	cfg := observe.Nodes{n.Name: n}.ClientConfig(c.platform, []string{n.Name})
	cfg.Header = http.Header{"X-Consul-Token": {token}}
	client, err := api.New(cfg)
	if err != nil {
		return
	}
	defer client.Close()
	for {
		if _, _, err := client.Here(ctx); !errors.Is(err, api.ErrUnknownToken) || !retry.Sleep(ctx, tokenPause) {
			return
		}
	}
}

// noEngine returns the error for nodes of which none can serve a request.
func noEngine(seen observe.Nodes) error {
	var causes []error
	var next string
	for _, name := range seen.Names() {
		n := seen[name]
		if n.Reachable() {
			causes = append(causes, fmt.Errorf("node %s: its engine is %s", name, n.Status.Engine.State))
			continue
		}
		p := problem.Of(n.Err)
		causes, next = append(causes, fmt.Errorf("node %s: %s", name, p.Why)), cmp.Or(next, p.Next)
	}
	return &problem.Cause{What: "no engine can be reached", Err: errors.Join(causes...),
		Next: cmp.Or(next, "Find the cause on a machine with `holdfast ssh NODE`. An apply starts stopped agents and engines.")}
}
