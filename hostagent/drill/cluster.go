// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package drill

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// agentBound is the timeout for requests to an agent.
const agentBound = 5 * time.Second

// Cluster is a local cluster as its agents describe it.
type Cluster struct {
	Name      string
	Directory string // absolute, with symbolic links resolved
	Nodes     []Node // the servers, sorted by name
}

// Node is one node.
type Node struct {
	Name    string
	Address string // of the engine's HTTP API
	Disks   []Disk // the stores' disks in order, then the side disk
	Mode    string // the failover mode: side-disk | among-stores | disabled
	off     bool   // failover is currently unavailable for one of its stores
	pids    []int  // its agent and its engine
	state   string // raft state of the default partition
	term    uint64
	secret  string // the engine's owner token
	client  bool
	dns     string // the address of its DNS, or empty if that is disabled or may need a leader
	domain  string
}

// Disk is a disk of a node.
type Disk struct {
	Name       string `json:"name"` // data1, data2 …, side
	Path       string `json:"path"` // the directory on it that the node uses
	Mountpoint string `json:"mountpoint"`
	Device     string `json:"device"`
	MajMin     string `json:"maj_min"`
}

const sideDisk = "side"

// record is what a drill reads of a local cluster's cluster.json.
type record struct {
	Format string `json:"format"`
	Name   string `json:"name"`
	Mode   string `json:"mode"`
}

const (
	recordFormat = "holdfast-local-cluster"
	modePlain    = "plain directories"
)

// Find discovers the cluster in dir by querying its agents.
func Find(ctx context.Context, dir string) (*Cluster, error) {
	full, rec, err := readRecord(dir)
	if err != nil {
		return nil, err
	}
	if rec.Mode == modePlain {
		return nil, &problem.Cause{
			What: "no disk of cluster " + rec.Name + " can be stalled",
			Why:  "it was created without root: its nodes use plain directories in " + full + ", and share one disk with everything else on this machine",
			Next: "Recreate it with separate disks: destroy it, and apply its configuration as root. For the cluster of the quick start, run `make stop` and `sudo make run`. Then run the drill as root.",
		}
	}
	if os.Getuid() != 0 {
		return nil, &problem.Cause{What: "the drill cannot start", Why: "root is required to freeze a file system, and to access the agents of a cluster that root created", Next: "Run it again with sudo."}
	}
	sockets, err := filepath.Glob(filepath.Join(quote(full), "nodes", "*", "agent.sock"))
	if err != nil {
		return nil, err
	}
	c := &Cluster{Name: rec.Name, Directory: full, Nodes: make([]Node, len(sockets))}
	errs := make([]error, len(sockets))
	var wg sync.WaitGroup
	for i, socket := range sockets {
		wg.Go(func() { c.Nodes[i], errs[i] = askNode(ctx, socket) })
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil || len(c.Nodes) == 0 {
		return nil, &problem.Cause{
			What: "cluster " + rec.Name + " in " + full + " is incomplete",
			Why:  cmp.Or(err, errors.New("no agent socket was found there")).Error(),
			Next: "A drill requires all nodes to be healthy: apply again (`make apply`), and see `holdfast status`.",
		}
	}
	// A client node has no keys to verify, and the servers do not accept its owner token.
	c.Nodes = slices.DeleteFunc(c.Nodes, func(n Node) bool { return n.client })
	slices.SortFunc(c.Nodes, func(a, b Node) int { return cmp.Compare(a.Name, b.Name) })
	return c, nil
}

func readRecord(dir string) (full string, rec record, err error) {
	none := func(err error) error {
		return &problem.Cause{
			What: "no local cluster exists in " + dir, Why: err.Error(),
			Next: "Specify its directory with -directory: local.directory of its holdfast_cluster. `make run` creates one in examples/local/.holdfast.",
		}
	}
	if full, err = filepath.Abs(dir); err != nil {
		return "", rec, none(err)
	}
	if full, err = filepath.EvalSymlinks(full); err != nil {
		return "", rec, none(err)
	}
	b, err := os.ReadFile(filepath.Join(full, "cluster.json"))
	if err != nil {
		return "", rec, none(err)
	}
	if err := json.Unmarshal(b, &rec); err != nil {
		return "", rec, none(fmt.Errorf("cluster.json: %w", err))
	}
	if rec.Format != recordFormat {
		return "", rec, none(fmt.Errorf("cluster.json has format %q, not %q", rec.Format, recordFormat))
	}
	return full, rec, nil
}

// quote escapes the metacharacters of filepath.Glob.
func quote(path string) string {
	var out []rune
	for _, c := range path {
		if slices.Contains([]rune(`\*?[`), c) {
			out = append(out, '\\')
		}
		out = append(out, c)
	}
	return string(out)
}

func askNode(ctx context.Context, socket string) (Node, error) {
	ctx, cancel := context.WithTimeout(ctx, agentBound)
	defer cancel()
	name := filepath.Base(filepath.Dir(socket))
	st, err := agentapi.NewClient(socket).Status(ctx)
	switch {
	case err != nil:
		return Node{}, fmt.Errorf("node %s: %w", name, err)
	case st.Spec == nil:
		return Node{}, fmt.Errorf("node %s has no spec", name)
	case st.Engine.State != agentapi.EngineRunning || st.Engine.Stores == nil:
		return Node{}, fmt.Errorf("node %s: its engine is %s", name, st.Engine.State)
	}
	n := describe(st)
	if token, err := agentapi.NewClient(socket).EngineToken(ctx); err == nil { // without it, the drill works unless ACLs deny its requests
		n.secret = token.Token
	}
	return n, nil
}

// authorize adds the token of the node that the request is addressed to.
func (c *Cluster) authorize(r *http.Request) {
	for i := range c.Nodes {
		if n := &c.Nodes[i]; n.Address == r.URL.Host && n.secret != "" {
			r.Header.Set("X-Consul-Token", n.secret)
		}
	}
}

// describe extracts a Node from an agent's status.
func describe(st agentapi.Status) Node {
	n := Node{Name: st.Node, Address: st.Engine.HTTPAddress, Mode: st.Spec.WALFailover.Mode, pids: []int{st.Agent.PID, st.Engine.PID}}
	n.client = st.Spec.IsClient()
	n.dns = dnsAddress(st.Spec, n.Address)
	n.domain = cmp.Or(st.Spec.Domain, "consul")
	for i, s := range st.Stores {
		n.Disks = append(n.Disks, disk(fmt.Sprintf("data%d", i+1), s))
	}
	if st.Side != nil {
		n.Disks = append(n.Disks, disk(sideDisk, *st.Side))
	}
	if report := st.Engine.Stores; report != nil {
		n.off = slices.ContainsFunc(report.Stores, func(s api.Store) bool { return s.Failover.Off != "" })
	}
	if p := defaultPartition(st.Engine.Stores); p != nil {
		n.state, n.term = p.State, p.Term
	}
	return n
}

// dnsAddress returns Node.dns.
func dnsAddress(spec *agentapi.Spec, httpAddress string) string {
	config := &spec.DNSConfig
	needsLeader := config.MaxStale != "" || (config.AllowStale != nil && !*config.AllowStale)
	if spec.Ports.DNS == 0 || needsLeader {
		return ""
	}
	host, _, _ := net.SplitHostPort(httpAddress) // the agent has joined them
	if ip := net.ParseIP(spec.Addresses.DNS); ip != nil && !ip.IsUnspecified() {
		host = spec.Addresses.DNS
	}
	return net.JoinHostPort(host, strconv.Itoa(spec.Ports.DNS))
}

func disk(name string, s agentapi.StoreStatus) Disk {
	return Disk{Name: name, Path: s.Path, Mountpoint: s.Mountpoint, Device: s.Device, MajMin: s.MajMin}
}

// defaultPartition returns the partition that a drill writes to, or nil if the node does not report it.
func defaultPartition(n *api.NodeStores) *api.Partition {
	if n == nil {
		return nil
	}
	for i := range n.Stores {
		for j := range n.Stores[i].Partitions {
			if p := &n.Stores[i].Partitions[j]; p.Name == "default" {
				return p
			}
		}
	}
	return nil
}

// Choose resolves the -node and -disk flags. node is a name, "leader" or "follower". disk is "data", "data1" and so on,
// "side", or "both" (the first store's disk and the side disk). An error names the offending flag.
func (c *Cluster) Choose(node, disk string) (Node, []Disk, error) {
	n, err := c.node(node)
	if err != nil {
		return Node{}, nil, err
	}
	var wanted []string
	switch disk {
	case "data":
		wanted = []string{"data1"}
	case "both":
		wanted = []string{"data1", sideDisk}
	default:
		wanted = []string{disk}
	}
	var disks []Disk
	for _, w := range wanted {
		i := slices.IndexFunc(n.Disks, func(d Disk) bool { return d.Name == w })
		if i < 0 {
			var names []string
			for _, d := range n.Disks {
				names = append(names, d.Name)
			}
			return Node{}, nil, &problem.Cause{What: fmt.Sprintf("-disk %s", disk), Why: fmt.Sprintf("node %s has no disk %s; it has %v", n.Name, w, names), Next: "Specify one of them, data or both."}
		}
		disks = append(disks, n.Disks[i])
	}
	return n, disks, nil
}

// allServers is the value of -node, and the role, with which every server is stalled.
const allServers = "all"

// chooseAny is Choose, but also accepts allServers unless a server has that name. The node then stands for all of them.
func (c *Cluster) chooseAny(node, disk string) (Node, []Disk, error) {
	if node != allServers || slices.Contains(c.names(), node) {
		return c.Choose(node, disk)
	}
	var all []Disk
	var modes []string
	for _, n := range c.Nodes {
		_, disks, err := c.Choose(n.Name, disk)
		if err != nil {
			return Node{}, nil, err
		}
		all = append(all, disks...)
		modes = append(modes, n.Mode)
	}
	slices.Sort(modes)
	return Node{Name: allServers, Mode: strings.Join(slices.Compact(modes), ", "), state: allServers}, all, nil
}

// owner returns the node that has a disk.
func (c *Cluster) owner(d Disk) Node {
	return c.Nodes[slices.IndexFunc(c.Nodes, func(n Node) bool { return slices.Contains(n.Disks, d) })]
}

// role returns Result.Role.
func (n Node) role() string {
	switch n.state {
	case "Leader":
		return "leader"
	case allServers:
		return allServers
	}
	return "follower"
}

func (c *Cluster) node(want string) (Node, error) {
	leader := -1
	for i, n := range c.Nodes {
		if n.Name == want {
			return n, nil
		}
		if n.state == "Leader" && (leader < 0 || n.term > c.Nodes[leader].term) {
			leader = i
		}
	}
	switch {
	case want != "leader" && want != "follower":
		return Node{}, &problem.Cause{What: "-node " + want, Why: fmt.Sprintf("cluster %s has no such server; it has %v", c.Name, c.names()), Next: "Specify one of them, leader, follower or all."}
	case leader < 0:
		return Node{}, &problem.Cause{What: "-node " + want, Why: "cluster " + c.Name + " currently has no leader", Next: "See `holdfast status`, and run the drill when it has a leader."}
	case want == "leader":
		return c.Nodes[leader], nil
	}
	for i, n := range c.Nodes {
		if i != leader {
			return n, nil
		}
	}
	return Node{}, &problem.Cause{What: "-node follower", Why: "cluster " + c.Name + " has only one server", Next: "Use -node leader."}
}

func (c *Cluster) names() (names []string) {
	for _, n := range c.Nodes {
		names = append(names, n.Name)
	}
	return names
}
