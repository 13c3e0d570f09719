// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"time"
	"uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/internal/product"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/cgroup"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
	"github.com/holdfastdb/terraform-provider-holdfast/test/scratch"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

const (
	serverCount                   = product.Servers
	serverPort, httpPort, dnsPort = product.ServerPort, product.HTTPPort, product.DNSPort

	appPolicy = "app"
	appRules  = `
node_prefix "" { policy = "read" }
node_prefix "node-" { policy = "write" }
service_prefix "" { policy = "read" }
service_prefix "svc-" { policy = "write" }
key_prefix "app/" { policy = "write" }
session_prefix "" { policy = "write" }`
)

// directories hold the files of clusters. The next run removes one that was left after SIGKILL.
var directories = scratch.Kind{Prefix: "holdfast-discovery-"}

// A testbed is one cluster of a system, and the data that workloads have loaded into it.
type testbed struct {
	options
	system system
	logf   func(format string, args ...any)

	dir              *scratch.Dir
	network          string // the first three bytes of the nodes' addresses
	servers, clients []*node
	http             *http.Client
	// rootToken sets up and observes the cluster. The load uses appToken.
	rootToken, appToken string

	background          costs // per second; see calibrate
	hasCatalog, hasKeys bool
	sessions            []string
	releases            int // the number of the last one; see size.release
	watcherTokens       []string
}

// A node is a server or a client node.
type node struct {
	name, ip, dir string
	server        bool
	quota         cgroup.Group // empty without one
	*harness.Process
}

func newTestbed(s system, o options, logf func(string, ...any)) *testbed {
	return &testbed{
		options: o, system: s, logf: logf, rootToken: uuid.NewV4().String(), appToken: uuid.NewV4().String(),
		network: product.NewNetwork(),
		http:    &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: o.size.Watchers + writers, DisableCompression: true}},
	}
}

func (b *testbed) nodes() []*node { return slices.Concat(b.servers, b.clients) }

// plainClient has its system's default for dns_config.use_cache, and cachingClient enables it.
func (b *testbed) plainClient() *node   { return b.clients[0] }
func (b *testbed) cachingClient() *node { return b.clients[1] }

// start returns when all nodes are in the catalog. The caller must call close, even after an error.
func (b *testbed) start(ctx context.Context, clientNodes int) (err error) {
	if b.dir, err = directories.Make(); err != nil {
		return err
	}
	if err := b.system.CreateCA(ctx, b.dir.Path); err != nil {
		return err
	}
	for i := range serverCount {
		if err := b.add(ctx, &node{name: fmt.Sprint("s", i+1), server: true}, object{"session_ttl_min": "1s"}); err != nil {
			return err
		}
	}
	if err := b.setUp(ctx, b.servers[0], "/v1/acl/policy", object{"Name": appPolicy, "Rules": appRules}); err != nil {
		return err
	}
	if err := b.setUp(ctx, b.servers[0], "/v1/acl/token", appToken(b.appToken)); err != nil {
		return err
	}
	return b.addClients(ctx, clientNodes)
}

// addClients starts the client nodes, and returns when all nodes are in the catalog.
func (b *testbed) addClients(ctx context.Context, clientNodes int) error {
	for i := range clientNodes {
		top := object{}
		if i == 1 {
			top["dns_config"] = object{"use_cache": true}
		}
		if err := b.add(ctx, &node{name: fmt.Sprint("c", i+1)}, top); err != nil {
			return err
		}
	}
	for _, n := range b.nodes() {
		if err := b.await(ctx, "node "+n.name, func(ctx context.Context) error { return b.registered(ctx, n) }); err != nil {
			return fmt.Errorf("%w\n%s", err, n.Tail())
		}
	}
	return nil
}

func (b *testbed) registered(ctx context.Context, n *node) error {
	var checks []struct{ Status string }
	err := b.app(n).get(ctx, "/v1/health/node/"+n.name, &checks)
	if err == nil && (len(checks) == 0 || checks[0].Status != api.HealthPassing) {
		err = errors.New("the node is not healthy in the catalog")
	}
	return err
}

func (b *testbed) ip(number int) string { return fmt.Sprintf("%s.%d", b.network, number) }

// add configures and starts a node. top holds the settings of its role.
func (b *testbed) add(ctx context.Context, n *node, top object) error {
	n.ip, n.dir = b.ip(len(b.nodes())+1), filepath.Join(b.dir.Path, n.name)
	top["performance"] = object{"raft_multiplier": 1}
	config := product.Config{Top: top, Tokens: object{"default": b.appToken}, Ports: object{"dns": json.Number(dnsPort)}}
	site := product.Site{Product: b.system, Dir: b.dir.Path, Network: b.network, RootToken: b.rootToken, Connections: b.size.Watchers + 1000}
	if err := site.Configure(ctx, n.identity(), config); err != nil {
		return err
	}
	if err := b.launch(n); err != nil {
		return err
	}
	if n.server {
		b.servers = append(b.servers, n)
	} else {
		b.clients = append(b.clients, n)
	}
	return nil
}

func (n *node) identity() product.Node {
	return product.Node{Name: n.name, IP: n.ip, Dir: n.dir, Server: n.server}
}

func (b *testbed) launch(n *node) error {
	argv := b.system.Command(n.identity().ConfigFile())
	if n.quota != "" {
		argv = n.quota.Wrap(argv)
	}
	p, err := harness.Start(argv, harness.Options{Log: filepath.Join(n.dir, "log")})
	if err != nil {
		return fmt.Errorf("starting node %s: %w", n.name, err)
	}
	n.Process = p
	return nil
}

// appToken is the definition of a token for the load.
func appToken(secret string) object {
	return object{"SecretID": secret, "Policies": []object{{"Name": appPolicy}}}
}

// createWatcherTokens creates a token for each watcher, once per cluster.
func (b *testbed) createWatcherTokens(ctx context.Context) error {
	if b.watcherTokens != nil {
		return nil
	}
	tokens := make([]string, b.size.Watchers)
	err := each(ctx, len(tokens), 16, func(ctx context.Context, i int) error {
		return b.await(ctx, "a token", func(ctx context.Context) error {
			tokens[i] = uuid.NewV4().String() // a failed attempt may have used the previous secret
			return b.root(b.servers[0]).put(ctx, "/v1/acl/token", appToken(tokens[i]), nil)
		})
	})
	if err != nil {
		return err
	}
	b.watcherTokens = tokens
	_, err = b.replicate(ctx)
	return err
}

// close kills the nodes and deletes their files.
func (b *testbed) close() (err error) {
	for _, n := range b.nodes() {
		n.Kill()
		if n.quota != "" {
			err = errors.Join(err, n.quota.Remove())
		}
	}
	b.http.CloseIdleConnections()
	if b.dir == nil {
		return err
	}
	return errors.Join(err, b.dir.Remove())
}

// exited returns an error if a node has exited.
func (b *testbed) exited() error {
	for _, n := range b.nodes() {
		if err := n.Exited(); err != nil {
			return fmt.Errorf("node %s: %w", n.name, err)
		}
	}
	return nil
}

// await calls try until it succeeds, a node exits or the timeout expires.
func (b *testbed) await(ctx context.Context, what string, try func(context.Context) error) error {
	_, err := wait.Poll(ctx, 20*time.Millisecond, b.timeout, func(ctx context.Context) error {
		if err := b.exited(); err != nil {
			return wait.Permanent(err)
		}
		return try(ctx)
	})
	if err != nil {
		return fmt.Errorf("waiting for %s: %w", what, err)
	}
	return nil
}

// setUp sends a write that is not measured. It retries, so that it outlasts an election.
func (b *testbed) setUp(ctx context.Context, n *node, path string, body any) error {
	return b.await(ctx, "a write", func(ctx context.Context) error { return b.root(n).put(ctx, path, body, nil) })
}

func (b *testbed) serverAddresses() (all []string) {
	for _, n := range b.servers {
		all = append(all, net.JoinHostPort(n.ip, serverPort))
	}
	return all
}

// roles returns the leader and one follower.
func (b *testbed) roles(ctx context.Context) (leader, follower *node, err error) {
	servers := b.serverAddresses()
	err = b.await(ctx, "a leader", func(ctx context.Context) error {
		var address string
		if err := b.root(b.servers[0]).get(ctx, "/v1/status/leader", &address); err != nil {
			return err
		}
		i, err := harness.LeaderAt(servers, address)
		if err != nil {
			return err
		}
		leader, follower = b.servers[i], b.servers[(i+1)%len(b.servers)]
		return nil
	})
	return leader, follower, err
}

// term returns the highest raft term of the servers.
func (b *testbed) term(ctx context.Context) (highest uint64, err error) {
	for _, n := range b.servers {
		err = errors.Join(err, b.await(ctx, "the term of "+n.name, func(ctx context.Context) error {
			term, err := b.system.term(ctx, b.root(n))
			highest = max(highest, term)
			return err
		}))
	}
	return highest, err
}

// replicate returns an index that includes all earlier writes, once every server has applied it.
func (b *testbed) replicate(ctx context.Context) (index uint64, err error) {
	path := "/v1/kv/app/replicated/" + uuid.NewV4().String()
	if err := b.setUp(ctx, b.servers[0], path, nil); err != nil {
		return 0, err
	}
	for _, n := range b.servers {
		err = errors.Join(err, b.await(ctx, "replication to "+n.name, func(ctx context.Context) error {
			return b.app(n).send(ctx, http.MethodGet, path+"?stale", nil, func(r response) error {
				index = r.index
				return nil
			})
		}))
	}
	return index, err
}
