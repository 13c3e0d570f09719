// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
	"uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/cgroup"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

const servers = 3

// caps is a command prefix that applies the resource limits of a small server.
var caps = []string{"prlimit", "--data=536870912", "--nofile=1024"}

// A cluster is three servers with default-deny ACLs, and optionally a client node.
type cluster struct {
	binary, dir string
	first       int // the last byte of the first node's IP address
	// small gives the servers caps, TLS and every listener.
	small, clientNode bool
	// cpus is the quota of each node, or 0. It keeps a loaded node from taking the CPU time of the others.
	cpus   float64
	quotas []cgroup.Group

	nodes []*engine
	tls   *tls.Config // of an application; nil without TLS
	// flooder and second are two clients with a management token each. Only second uses TLS.
	flooder, second *client
	requests        atomic.Int64 // of the workloads that compare throughput
}

// An engine is the process of a node.
type engine struct {
	*harness.Process
	killed bool // on purpose
}

func (c *cluster) ip(node int) string      { return fmt.Sprint("127.0.77.", c.first+node) }
func (c *cluster) address(node int) string { return c.ip(node) + ":8500" }

func (c *cluster) secureAddress(node int) string { return c.ip(node) + ":8501" }

// start starts the cluster. The caller must call stop, even after an error.
func (c *cluster) start(ctx context.Context) (err error) {
	if c.dir, err = os.MkdirTemp("", "holdfast-overload-"); err != nil {
		return err
	}
	var wrapper, join []string
	if c.small {
		wrapper = caps
		if err := c.createCA(ctx); err != nil {
			return err
		}
	}
	for i := range servers {
		join = append(join, fmt.Sprintf("n%d=%s:8300", i, c.ip(i)))
	}
	for range servers {
		if err := c.launch(ctx, wrapper, map[string]any{"retry_join": join}); err != nil {
			return err
		}
	}
	if c.clientNode {
		if err := c.launch(ctx, nil, map[string]any{"server": false, "retry_join": []string{c.ip(0)}}); err != nil {
			return err
		}
	}
	anonymous := newClient("", nil, new(net.Dialer))
	defer anonymous.http.CloseIdleConnections()
	for i := range c.nodes {
		if err := c.await(ctx, func() error { return anonymous.call(ctx, http.MethodGet, c.address(i)+"/_status/ready", "", nil) }); err != nil {
			return err
		}
	}
	return c.enableACLs(ctx)
}

func (c *cluster) launch(ctx context.Context, wrapper []string, config map[string]any) error {
	name := fmt.Sprint("n", len(c.nodes))
	base := filepath.Join(c.dir, name)
	config["node_name"], config["bind_addr"], config["data_dir"] = name, c.ip(len(c.nodes)), base
	if err := checkUnused(c.ip(len(c.nodes))); err != nil {
		return err
	}
	if c.small {
		if err := c.secure(ctx, name, config); err != nil {
			return err
		}
	}
	program := append(harness.Holdfast(slices.Clone(wrapper)), c.binary)
	argv, err := program.Configure(base+".json", config)
	if err != nil {
		return err
	}
	if c.cpus > 0 {
		quota, err := cgroup.New(name, c.cpus)
		if err != nil {
			return err
		}
		c.quotas = append(c.quotas, quota)
		argv = quota.Wrap(argv)
	}
	p, err := harness.Start(argv, harness.Options{Log: base + ".log", Env: []string{}})
	if err != nil {
		return err
	}
	c.nodes = append(c.nodes, &engine{Process: p})
	return nil
}

// enableACLs also creates the two clients.
func (c *cluster) enableACLs(ctx context.Context) error {
	var nodes []api.Config
	for i := range c.nodes {
		nodes = append(nodes, api.Config{Addresses: []string{c.address(i)}})
	}
	root := uuid.NewV4().String()
	if err := harness.EnableACLs(ctx, nodes, root, time.Minute); err != nil {
		return errors.Join(err, c.alive())
	}
	c.flooder = newClient(root, nil, flooderDialer)
	const management = `{"Policies": [{"Name": "global-management"}]}`
	var other struct{ SecretID string }
	if err := c.flooder.call(ctx, http.MethodPut, c.address(0)+"/v1/acl/token", management, &other); err != nil {
		return err
	}
	c.second = newClient(other.SecretID, c.tls, new(net.Dialer))
	return nil
}

// checkUnused returns an error if another process listens where a node will, because that one would receive the load.
func checkUnused(ip string) error {
	for _, l := range listeners() {
		if l.Network != "tcp" {
			continue
		}
		if err := harness.CheckUnused(l.address(ip)); err != nil {
			return fmt.Errorf("%w: stop the other run of this benchmark, or the process that uses the address", err)
		}
	}
	return nil
}

func (c *cluster) ca() harness.CA {
	return harness.CA{Holdfast: harness.Holdfast{c.binary}, Dir: filepath.Join(c.dir, "ca")}
}

// createCA creates the CA, and the certificate that all clients share.
func (c *cluster) createCA(ctx context.Context) error {
	err := c.ca().Create(ctx, "")
	if err != nil {
		return err
	}
	c.tls, err = c.ca().IssueClient(ctx, "app")
	return err
}

// secure issues the certificate of the next node, and adds it and all listeners to the node's configuration.
func (c *cluster) secure(ctx context.Context, name string, config map[string]any) error {
	node := harness.Node{Name: name, Host: c.ip(len(c.nodes)), Client: len(c.nodes) >= servers}
	dir := filepath.Join(c.dir, name+"-certs")
	config["certs_dir"] = dir
	config["addresses"] = map[string]any{"http": node.Host}
	for _, l := range listeners() {
		l.enable(config)
	}
	return c.ca().IssueNode(ctx, node, dir)
}

// await retries a startup step for up to a minute, until it succeeds.
func (c *cluster) await(ctx context.Context, step func() error) error {
	_, err := wait.Poll(ctx, 50*time.Millisecond, time.Minute, func(context.Context) error {
		if err := c.alive(); err != nil {
			return wait.Permanent(err)
		}
		return step()
	})
	return err
}

// alive returns an error if a node has exited.
func (c *cluster) alive() error {
	for i, e := range c.nodes {
		if e.killed {
			continue
		}
		if err := e.Exited(); err != nil {
			return fmt.Errorf("node %d: %w", i, err)
		}
	}
	return nil
}

func (c *cluster) stop() {
	for _, e := range c.nodes {
		e.Kill()
	}
	for _, quota := range c.quotas {
		_ = quota.Remove() // the next round reports one that remains
	}
	for _, cl := range []*client{c.flooder, c.second} {
		if cl != nil {
			cl.http.CloseIdleConnections()
		}
	}
	_ = os.RemoveAll(c.dir) // a temporary directory
}

// leader returns the server that leads, and the highest raft term of the servers.
func (c *cluster) leader(ctx context.Context) (leader int, term uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	var all []harness.Status
	for i := range servers {
		var status api.NodeStores
		if err := c.second.call(ctx, http.MethodGet, c.secureAddress(i)+"/_status/stores", "", &status); err != nil {
			return 0, 0, err
		}
		own, err := harness.StatusOf(status)
		if err != nil {
			return 0, 0, err
		}
		all = append(all, own)
		term = max(term, own.Term)
	}
	leader, err = harness.Leader(all)
	if err != nil {
		return 0, 0, err
	}
	return leader, term, nil
}

// kill does not wait for the exit. It fails if the node has exited by itself.
func (c *cluster) kill(node int) error {
	e := c.nodes[node]
	err := e.Exited()
	e.killed = true
	e.Signal(syscall.SIGKILL)
	return err
}

// status runs holdfast status, which opens new connections.
func (c *cluster) status(ctx context.Context, node int) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, c.binary, "status", "-top=5", "-http-addr", "https://"+c.secureAddress(node), "-ca-file", c.ca().File("ca.crt"),
		"-client-cert", c.ca().File("client.app.crt"), "-client-key", c.ca().File("client.app.key"),
		"-agent-socket", filepath.Join(c.dir, "no-agent.sock"))
	cmd.Env = []string{"HOLDFAST_HTTP_TOKEN=" + c.second.token}
	out, err := cmd.CombinedOutput()
	if err == nil && strings.Contains(string(out), "could not be observed") {
		err = errors.New("a server did not respond")
	}
	if err != nil {
		return fmt.Errorf("holdfast status: %w\n%s", err, out)
	}
	return nil
}

// peakMiB returns the highest peak resident memory of any server.
func (c *cluster) peakMiB() (peak int) {
	for _, e := range c.nodes[:servers] {
		peak = max(peak, int(e.Peak()>>20))
	}
	return peak
}
