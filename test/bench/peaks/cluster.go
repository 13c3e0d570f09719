// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"time"
	"uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/internal/product"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/cgroup"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
	"github.com/holdfastdb/terraform-provider-holdfast/test/scratch"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

const appRules = `
node_prefix "" { policy = "read" }
service_prefix "svc-" { policy = "write" }
key_prefix "app/" { policy = "write" }
session_prefix "" { policy = "write" }`

// directories hold the files of clusters. The next run removes one that was left after SIGKILL.
var directories = scratch.Kind{Prefix: "holdfast-peaks-"}

// A cluster is three servers and a client node of one product.
type cluster struct {
	product.Site
	timeout time.Duration

	dir      *scratch.Dir
	nodes    []node
	cgroups  []cgroup.Group
	tls      *tls.Config
	appToken string // of the load
}

type node struct {
	product.Node
	*harness.Process
}

func newCluster(p product.Product, o options) *cluster {
	site := product.Site{Product: p, Network: product.NewNetwork(), RootToken: uuid.NewV4().String(), Connections: 100 * o.percent}
	return &cluster{Site: site, timeout: o.timeout, appToken: uuid.NewV4().String()}
}

func (c *cluster) server(i int) node { return c.nodes[i%product.Servers] }
func (c *cluster) clientNode() node  { return c.nodes[product.Servers] }

// start returns when all nodes are in the catalog. The caller must call close, even after an error.
func (c *cluster) start(ctx context.Context, under condition) (err error) {
	if c.dir, err = directories.Make(); err != nil {
		return err
	}
	c.Dir = c.dir.Path
	if err := c.Product.CreateCA(ctx, c.Dir); err != nil {
		return err
	}
	if c.tls, err = c.Product.ClientTLS(ctx, c.Dir); err != nil {
		return err
	}
	for range product.Servers {
		if err := c.add(ctx, under); err != nil {
			return err
		}
	}
	if err := c.setUp(ctx, "/v1/acl/policy", product.Object{"Name": "app", "Rules": appRules}); err != nil {
		return err
	}
	if err := c.setUp(ctx, "/v1/acl/token", product.Object{"SecretID": c.appToken, "Policies": []product.Object{{"Name": "app"}}}); err != nil {
		return err
	}
	if err := c.add(ctx, under); err != nil {
		return err
	}
	for _, n := range c.nodes {
		if err := c.await(ctx, "node "+n.Name, func(ctx context.Context) error { return c.registered(ctx, n) }); err != nil {
			return fmt.Errorf("%w\n%s", err, n.Tail())
		}
	}
	return nil
}

func (c *cluster) add(ctx context.Context, under condition) error {
	number := len(c.nodes) + 1
	name := fmt.Sprint("n", number)
	n := product.Node{Name: name, IP: c.IP(number), Dir: filepath.Join(c.Dir, name), Server: number <= product.Servers}
	config := product.Config{Top: product.Object{}, Tokens: product.Object{}, Ports: product.Object{"https": json.Number(product.HTTPSPort)}}
	if err := c.Configure(ctx, n, config); err != nil {
		return err
	}
	argv := c.Product.Command(n.ConfigFile())
	if under.halfCPU {
		group, err := cgroup.New(c.Product.Name()+"-"+name, 0.5)
		if err != nil {
			return fmt.Errorf("%w: run as root, or use -conditions idle,busy", err)
		}
		c.cgroups = append(c.cgroups, group)
		argv = group.Wrap(argv)
	}
	p, err := harness.Start(argv, harness.Options{Log: filepath.Join(n.Dir, "log")})
	if err != nil {
		return fmt.Errorf("starting node %s: %w", name, err)
	}
	c.nodes = append(c.nodes, node{n, p})
	return nil
}

func (c *cluster) registered(ctx context.Context, n node) error {
	h := c.newHost(n, 0)
	defer h.close()
	var checks []struct{ Status string }
	_, err := h.call(ctx, http.MethodGet, "/v1/health/node/"+n.Name, nil, &checks)
	if err == nil && (len(checks) == 0 || checks[0].Status != api.HealthPassing) {
		err = errors.New("the node is not healthy in the catalog")
	}
	return err
}

// root returns a host with the management token.
func (c *cluster) root(n node) *host {
	h := c.newHost(n, 0)
	h.token = c.RootToken
	return h
}

// setUp sends a write that is not measured. It retries, so that it outlasts an election.
func (c *cluster) setUp(ctx context.Context, path string, body any) error {
	h := c.root(c.server(0))
	defer h.close()
	return c.await(ctx, "a write", func(ctx context.Context) error {
		_, err := h.call(ctx, http.MethodPut, path, body, nil)
		return err
	})
}

func (c *cluster) leader(ctx context.Context) (leader node, err error) {
	var servers []string
	for i := range product.Servers {
		servers = append(servers, net.JoinHostPort(c.server(i).IP, product.ServerPort))
	}
	h := c.root(c.server(0))
	defer h.close()
	err = c.await(ctx, "a leader", func(ctx context.Context) error {
		var address string
		if _, err := h.call(ctx, http.MethodGet, "/v1/status/leader", nil, &address); err != nil {
			return err
		}
		i, err := harness.LeaderAt(servers, address)
		if err == nil {
			leader = c.server(i)
		}
		return err
	})
	return leader, err
}

// await calls try until it succeeds, a node exits or the timeout expires.
func (c *cluster) await(ctx context.Context, what string, try func(context.Context) error) error {
	_, err := wait.Poll(ctx, 50*time.Millisecond, c.timeout, func(ctx context.Context) error {
		for _, n := range c.nodes {
			if err := n.Exited(); err != nil {
				return wait.Permanent(fmt.Errorf("node %s: %w", n.Name, err))
			}
		}
		return try(ctx)
	})
	if err != nil {
		return fmt.Errorf("%s: waiting for %s: %w", c.Product.Name(), what, err)
	}
	return nil
}

// cpu returns the CPU time of all nodes. It fails if one has exited.
func (c *cluster) cpu() (sum time.Duration, err error) {
	for _, n := range c.nodes {
		spent, err := n.CPU()
		if err := cmp.Or(n.Exited(), err); err != nil {
			return 0, fmt.Errorf("%s: node %s: %w", c.Product.Name(), n.Name, err)
		}
		sum += spent
	}
	return sum, nil
}

// close kills the nodes, and deletes their cgroups and files.
func (c *cluster) close() (err error) {
	for _, n := range c.nodes {
		n.Kill()
	}
	for _, group := range c.cgroups {
		err = errors.Join(err, group.Remove())
	}
	if c.dir != nil {
		err = errors.Join(err, c.dir.Remove())
	}
	return err
}
