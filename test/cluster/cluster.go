// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/simdisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// Options configures a cluster. The zero value gives three servers that elect a leader within a second.
type Options struct {
	Servers int
	Stores  int // per node
	// Side gives each node a side disk that its log fails over to.
	Side bool
	ID   string
	// Name is the name of the cluster, by default "test".
	Name string
	// Dir holds the stores and side disks. The default is a temporary directory.
	Dir string
	// Unused marks the stores as new, meaning that no server of the cluster has run before.
	Unused bool
	// AwaitSetup closes the cluster to clients until its setup is complete.
	AwaitSetup bool
	// Absent names a server that is not started with the others.
	Absent string
	// Configure, if set, is called to modify a node's configuration before every start.
	Configure func(*node.Config)
}

// Cluster is a set of engines in one process. Its methods fail the test on error.
type Cluster struct {
	tb      testing.TB
	dir     string
	id      string
	net     *network
	servers []node.Server
	opts    Options
	nodes   map[string]*member
	names   []string
	log     testLog
}

type member struct {
	cfg  node.Config
	view *view
	node *node.Node // nil while stopped

	disks *disks // the data disks in store order, then the side disk
}

// InVirtualTime is virtual.Test for the tests of packages outside test/.
func InVirtualTime(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	virtual.Test(t, f)
}

// New starts a cluster, and stops it when the test ends.
func New(tb testing.TB, opts Options) *Cluster {
	tb.Helper()
	c := newStopped(tb, opts)
	for _, name := range c.names {
		if name != opts.Absent {
			c.Start(name)
		}
	}
	return c
}

// newStopped creates the stores and configurations of a cluster.
func newStopped(tb testing.TB, opts Options) *Cluster {
	tb.Helper()
	opts.Servers = max(opts.Servers, 0)
	if opts.Servers == 0 {
		opts.Servers = 3
	}
	opts.Stores = max(opts.Stores, 1)
	if opts.ID == "" {
		opts.ID = "5f1d3c52-0000-4000-8000-000000000001"
	}
	c := &Cluster{tb: tb, dir: cmp.Or(opts.Dir, storeDir(tb)), id: opts.ID, net: newNetwork(tb), opts: opts, nodes: make(map[string]*member)}
	ports := c.net.freePorts(tb, opts.Servers) // reserved, so that a restarted node can reuse its port
	for i, port := range ports {
		name, addr := string(rune('a'+i)), net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
		c.names = append(c.names, name)
		c.servers = append(c.servers, node.Server{Name: name, Address: addr, Voter: true})
		c.net.names[addr] = name
		c.nodes[name] = &member{view: &view{net: c.net, node: name}}
	}
	c.log.set(tb.Output())
	tb.Cleanup(c.close)
	for i, name := range c.names {
		c.prepare(name, ports[i])
	}
	return c
}

var (
	virtualTiming = node.Timing{HeartbeatTimeout: 150 * time.Millisecond, ElectionTimeout: 150 * time.Millisecond,
		LeaderLeaseTimeout: 75 * time.Millisecond, CommitTimeout: 10 * time.Millisecond}
	// realTiming keeps a leader in place on a busy machine.
	realTiming = node.Timing{HeartbeatTimeout: 500 * time.Millisecond, ElectionTimeout: 500 * time.Millisecond,
		LeaderLeaseTimeout: 500 * time.Millisecond, CommitTimeout: 10 * time.Millisecond}
)

// virtualSyncTime is what a write to the log takes in virtual time. Without it, a client that writes in a loop
// would keep the clock from advancing.
const virtualSyncTime = 2 * time.Millisecond

// prepare creates a node's stores and configuration.
func (c *Cluster) prepare(name string, port int) {
	c.tb.Helper()
	m := c.nodes[name]
	m.disks = &disks{}
	m.cfg = node.Config{
		Cluster: cmp.Or(c.opts.Name, "test"), ClusterID: c.id, Node: name, NodeID: "node-" + name,
		BindAddress: "127.0.0.1", ServerPort: port, HTTPAddress: "127.0.0.1:0",
		Servers: c.servers, Network: m.view, Version: "test",
		Timing: realTiming, Disks: m.disks, Logger: c.logger(name), ListenHTTP: c.net.listenHTTP,
	}
	if virtual.Active(c.tb) {
		m.cfg.RaftLogStore.WAL.SegmentSizeMB = 1 // opening a log reads its last segment to the end
		m.cfg.Timing, m.disks.syncTime = virtualTiming, virtualSyncTime
	}
	for i := range c.opts.Stores {
		s := node.Store{Path: filepath.Join(c.dir, fmt.Sprintf("%s%d", name, i+1)), ID: fmt.Sprintf("store-%s%d", name, i+1)}
		m.cfg.Stores = append(m.cfg.Stores, s)
		err := store.Create(s.Path, store.Identity{Cluster: m.cfg.Cluster, ClusterID: c.id, Node: name, NodeID: m.cfg.NodeID, StoreID: s.ID, New: c.opts.Unused, AwaitSetup: c.opts.AwaitSetup})
		if err != nil {
			c.tb.Fatal(err)
		}
		m.disks.add(s.Path)
	}
	if !c.opts.Side {
		return
	}
	side := filepath.Join(c.dir, name+"-side")
	if err := os.Mkdir(side, 0o700); err != nil {
		c.tb.Fatal(err)
	}
	m.disks.add(side)
	m.cfg.Failover = node.Failover{Mode: options.SideDisk, Path: side, JournalFileSize: 2 << 20}
}

// Data returns the disk of a node's first store.
func (c *Cluster) Data(name string) *Disk { return c.nodes[name].disks.all[0] }

// Side returns a node's side disk. It requires Options.Side.
func (c *Cluster) Side(name string) *Disk {
	ds := c.nodes[name].disks.all
	return ds[len(ds)-1]
}

// Thaw thaws every disk. It is called automatically when the test ends.
func (c *Cluster) Thaw() {
	for _, m := range c.nodes {
		for _, d := range m.disks.all {
			d.Thaw()
		}
	}
}

// logger returns a logger that writes to the test's log. It discards the output in benchmarks and without -v.
func (c *Cluster) logger(name string) hclog.Logger {
	if _, bench := c.tb.(*testing.B); bench || !testing.Verbose() {
		return hclog.NewNullLogger()
	}
	return hclog.New(&hclog.LoggerOptions{Name: name, Level: hclog.Info, Output: &c.log})
}

// testLog writes to a test's log until the cluster is closed. Goroutines of a stopped node may still log, and a write to the
// log of a finished test panics.
type testLog struct {
	mu  sync.Mutex
	out io.Writer
}

func (l *testLog) set(out io.Writer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.out = out
}

func (l *testLog) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.out.Write(b)
}

// Names returns the node names in order.
func (c *Cluster) Names() []string { return c.names }

// Node returns a running node.
func (c *Cluster) Node(name string) *node.Node {
	c.tb.Helper()
	n := c.nodes[name].node
	if n == nil {
		c.tb.Fatalf("node %s is not running", name)
	}
	return n
}

// Config returns a node's configuration. Changes take effect at the next start.
func (c *Cluster) Config(name string) *node.Config { return &c.nodes[name].cfg }

// Start starts a node on its existing directories.
func (c *Cluster) Start(name string) *node.Node {
	c.tb.Helper()
	n, err := c.TryStart(name)
	if err != nil {
		c.tb.Fatalf("starting node %s: %v", name, err)
	}
	return n
}

// TryStart is like Start, but returns an error instead of failing the test.
func (c *Cluster) TryStart(name string) (*node.Node, error) {
	m := c.nodes[name]
	cfg := m.cfg
	if c.opts.Configure != nil {
		c.opts.Configure(&cfg)
	}
	n, err := node.Start(context.Background(), cfg)
	if err != nil {
		return nil, err
	}
	m.node = n
	return n, nil
}

const waitTimeout = 20 * time.Second

// Stop shuts a node down gracefully. It does nothing if the node is not running.
func (c *Cluster) Stop(name string) {
	c.tb.Helper()
	m := c.nodes[name]
	if m.node == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	if err := m.node.Shutdown(ctx); err != nil {
		c.tb.Errorf("stopping node %s: %v", name, err)
	}
	m.node = nil
}

// Kill isolates a node while stopping it, so that it cannot notify its peers or transfer leadership.
func (c *Cluster) Kill(name string) {
	c.tb.Helper()
	c.Isolate(name, true)
	c.Stop(name)
	c.Isolate(name, false)
}

// Cut cuts or heals the network between two nodes.
func (c *Cluster) Cut(a, b string, cut bool) { c.net.set(a, b, cut) }

// HelloOnly allows only hello connections between two nodes, or lifts that restriction.
func (c *Cluster) HelloOnly(a, b string, only bool) { c.net.onlyHello(a, b, only) }

// Isolate cuts or heals the network between a node and all others.
func (c *Cluster) Isolate(name string, cut bool) {
	for _, other := range c.names {
		if other != name {
			c.net.set(name, other, cut)
		}
	}
}

func (c *Cluster) close() {
	defer c.log.set(io.Discard)
	c.Thaw()
	for _, name := range c.names {
		c.Stop(name)
		for _, d := range c.nodes[name].disks.all {
			d.Close()
		}
	}
}

// Leader waits until a running node leads the partition and all nodes connected to it agree, and returns its name.
func (c *Cluster) Leader(partition string) string {
	c.tb.Helper()
	return c.LeaderOther(partition, "")
}

// LeaderOther is like Leader, but waits for a leader other than the named node.
func (c *Cluster) LeaderOther(partition, not string) string {
	c.tb.Helper()
	var leader string
	Eventually(c.tb, "a leader that all agree on", func() error {
		leader = ""
		for _, name := range c.names {
			if n := c.nodes[name].node; n != nil && State(n, partition) == "Leader" && name != not {
				leader = name
			}
		}
		if leader == "" {
			return errors.New("no node is the leader")
		}
		for _, name := range c.names {
			n := c.nodes[name].node
			if n == nil || c.isCut(name, leader) || name == not {
				continue
			}
			addr, err := n.LeaderAddress(partition)
			if err != nil {
				return err
			}
			if c.net.names[addr] != leader {
				return fmt.Errorf("node %s sees the leader at %q, node %s leads", name, addr, leader)
			}
		}
		return nil
	})
	return leader
}

func (c *Cluster) isCut(a, b string) bool {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	return c.net.cut[pair(a, b)]
}

// Follower returns the name of a running node that does not lead the partition.
func (c *Cluster) Follower(partition string) string {
	c.tb.Helper()
	leader := c.Leader(partition)
	for _, name := range c.names {
		if name != leader && c.nodes[name].node != nil {
			return name
		}
	}
	c.tb.Fatal("no follower is running")
	return ""
}

// State returns the raft state of a node's partition, or "" if the node does not have the partition.
func State(n *node.Node, partition string) string {
	for _, s := range n.Stores().Stores {
		for _, p := range s.Partitions {
			if p.Name == partition {
				return p.State
			}
		}
	}
	return ""
}

// Put writes a key through a node.
func (c *Cluster) Put(name, key, value string) kv.Result {
	c.tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	res, err := c.Node(name).Apply(ctx, "default", kv.Command{Op: kv.OpPut, Key: key, Value: []byte(value)})
	if err != nil {
		c.tb.Fatalf("put %s through node %s: %v", key, name, err)
	}
	return res
}

// Get reads a key through a node. It returns "" if the key does not exist.
func (c *Cluster) Get(name, key string, consistency node.Consistency) string {
	c.tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	a, _, err := c.Node(name).Read(ctx, "default", kv.Query{Kind: kv.QueryGet, Key: key}, consistency)
	if err != nil {
		c.tb.Fatalf("get %s from node %s: %v", key, name, err)
	}
	if !a.Found {
		return ""
	}
	return string(a.Entries[0].Value)
}

// Eventually polls until check returns nil, and fails the test with its last
// error if that takes too long.
func Eventually(tb testing.TB, what string, check func() error) {
	tb.Helper()
	if err := wait.Retry(5*time.Millisecond, waitTimeout, check); err != nil {
		tb.Fatalf("waited %v for %s: %v", waitTimeout, what, err)
	}
}

// storeDir returns a temporary directory for stores. In virtual time, a real flush would cost CPU time and show nothing.
func storeDir(tb testing.TB) string {
	if virtual.Active(tb) {
		return simdisk.TempDir(tb)
	}
	return tb.TempDir()
}
