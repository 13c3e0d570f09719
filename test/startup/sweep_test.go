// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package startup

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
	"github.com/holdfastdb/terraform-provider-holdfast/test/sample"
)

// A change is what happens to the addresses or the host names of all nodes while they are stopped.
type change string

const (
	kept    change = "kept"
	renewed change = "new"
	swapped change = "swapped"
)

// The nodes of a case are numbered from 0. The last one is the client node.
const nodes, servers = 4, 3

// A startCase forms a cluster, stops all its nodes, and starts them again.
type startCase struct {
	addresses, hosts change
	tls, deny        bool
	// manual means that the nodes have no retry_join, and are joined through the API.
	manual bool
	// first and second are the orders of the two starts.
	first, second []int
	// swap is the node whose address or host name each node takes. No node keeps its own.
	swap   []int
	killed bool
}

func (c *startCase) name() string {
	choose := func(is bool, yes, no string) string {
		if is {
			return yes
		}
		return no
	}
	order := strings.NewReplacer("[", "", " ", "", "]", "").Replace
	return strings.Join([]string{
		string(c.addresses) + "-addresses", string(c.hosts) + "-hosts", choose(c.tls, "tls", "plain"), choose(c.deny, "deny", "open"),
		choose(c.manual, "join", "retry_join"), choose(c.killed, "killed", "stopped"), order(fmt.Sprint(c.first, "-", c.second)),
	}, ",")
}

// permutations returns all orders of the numbers below n.
func permutations(n int) (all [][]int) {
	if n == 0 {
		return [][]int{nil}
	}
	for _, shorter := range permutations(n - 1) {
		for at := range n {
			all = append(all, slices.Insert(slices.Clone(shorter), at, n-1))
		}
	}
	return all
}

// allCases returns the 72 combinations of the changes, TLS, ACLs and the way to join, in a random order. The 24 orders of
// the nodes are dealt out among them for each of the two starts, so that each occurs three times.
func allCases(random *rand.Rand) (all []startCase) {
	changes := []change{kept, renewed, swapped}
	for i := range 72 {
		all = append(all, startCase{addresses: changes[i%3], hosts: changes[i/3%3], tls: i/9%2 == 1, deny: i/18%2 == 1, manual: i/36 == 1})
	}
	random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	orders, second := permutations(nodes), random.Perm(len(all))
	swaps := slices.DeleteFunc(permutations(nodes), func(p []int) bool {
		return slices.ContainsFunc(p, func(n int) bool { return p[n] == n })
	})
	for i := range all {
		c := &all[i]
		c.first, c.second = orders[i%len(orders)], orders[second[i]%len(orders)]
		c.swap, c.killed = swaps[random.IntN(len(swaps))], random.IntN(2) == 0
	}
	return all
}

// twoCases returns the first cases with swapped addresses and with new ones. They differ in TLS, ACLs and the way to join.
func twoCases(all []startCase) []startCase {
	a := all[slices.IndexFunc(all, func(c startCase) bool { return c.addresses == swapped && c.hosts == renewed && c.manual })]
	b := all[slices.IndexFunc(all, func(c startCase) bool {
		return c.addresses == renewed && c.hosts == swapped && !c.manual && c.tls != a.tls && c.deny != a.deny
	})]
	return []startCase{a, b}
}

// TestSweep starts three servers and a client node, and restarts them with other addresses and host names. It runs two
// cases, unless HOLDFAST_SWEEP requests a sample of one, or all.
func TestSweep(t *testing.T) {
	t.Parallel()
	needHostNames(t)
	cases := allCases(rand.New(rand.NewPCG(1, 1)))
	sweep := sample.Read(t)
	if sweep.Extent == sample.Default {
		cases = twoCases(cases)
	}
	certs := issueCertificates(t)
	for _, c := range sample.Draw(sweep, 1, cases) {
		t.Run(c.name(), func(t *testing.T) {
			t.Parallel()
			c.run(t, certs)
		})
	}
}

func hostName(node int) string { return fmt.Sprint("host", node) }

// issueCertificates returns a directory with the certs_dir of each node, under its first host name.
func issueCertificates(t *testing.T) string {
	dir := t.TempDir()
	ca := harness.CA{Holdfast: harness.Holdfast{os.Args[0], asProgram, "holdfast"}, Dir: filepath.Join(dir, "ca")}
	if err := ca.Create(t.Context(), ""); err != nil {
		t.Fatal(err)
	}
	for i := range nodes {
		node := harness.Node{Name: hostName(i), Host: "127.0.0.1", Client: i >= servers}
		if err := ca.IssueNode(t.Context(), node, filepath.Join(dir, node.Name)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func (c *startCase) run(t *testing.T, certs string) {
	s := newSite(t)
	var all []*machine
	for i := range nodes {
		m := s.machine(i+1, map[string]any{"server": i < servers})
		m.host = hostName(i)
		if i < servers {
			m.config["bootstrap_expect"] = servers
		}
		if c.tls {
			m.config["certs_dir"] = filepath.Join(certs, m.host)
		}
		if c.deny {
			m.config["acl"] = denyByDefault()
		} else if c.tls && c.manual { // otherwise a waiting server with certificates needs a token to join
			m.config["acl"] = map[string]any{"enabled": false}
		}
		all = append(all, m)
	}
	client := all[servers]

	c.start(all, c.first, all)
	client.eventually("PUT /v1/kv/before kept", "true")
	client.eventually(`PUT /v1/agent/service/register {"Name": "web"}`, "")
	before := c.verify(all)
	client.await("the saved members", func() error { return savedAll(client.dir, servers) })

	for _, m := range all {
		if c.killed {
			m.process.Kill()
		} else {
			m.process.Stop()
		}
	}
	for i, m := range all {
		if err := m.process.Wait(); err != nil && !c.killed {
			t.Fatalf("stopping node %d: %v", i, err)
		}
		m.address = map[change]string{kept: m.address, renewed: s.ip(i + 11), swapped: s.ip(c.swap[i] + 1)}[c.addresses]
		m.host = map[change]string{kept: m.host, renewed: hostName(i + 10), swapped: hostName(c.swap[i])}[c.hosts]
	}

	var lost []*machine // those that know no address of the others
	switch {
	case c.addresses == renewed:
		lost = all
	case !c.killed:
		lost = []*machine{client} // it has left
	}
	c.start(all, c.second, lost)
	if diff := cmp.Diff(before, c.verify(all)); diff != "" {
		t.Errorf("the cluster has another identity after the restart:\n%s", diff)
	}
	client.eventually("PUT /v1/kv/after written", "true")
}

// start starts each node once the previous one responds. Without retry_join, it joins those in lost to the first server as
// early as possible.
func (c *startCase) start(all []*machine, order []int, lost []*machine) {
	var first *machine
	var unjoined []*machine
	for _, i := range order {
		m := all[i]
		if !c.manual {
			m.config["retry_join"] = []string{all[0].serverAddress(), all[1].serverAddress(), all[2].serverAddress()}
		}
		m.start()
		if first == nil && i < servers {
			first = m
		} else if c.manual && slices.Contains(lost, m) {
			unjoined = append(unjoined, m)
		}
		for first != nil && len(unjoined) > 0 {
			unjoined[0].join(first)
			unjoined = unjoined[1:]
		}
	}
}

// savedAll returns nil if a node has saved the first n nodes as members.
func savedAll(dir string, n int) error {
	text, err := os.ReadFile(filepath.Join(dir, "members.json"))
	for i := 0; err == nil && i < n; i++ {
		if !strings.Contains(string(text), hostName(i)) {
			err = fmt.Errorf("%s lacks %s", text, hostName(i))
		}
	}
	return err
}

// An identity is what a restart must not change. A server that had lost its log would have another ID in raft.
type identity struct {
	ClusterIDs, NodeIDs, Voters []string
}

// verify waits until every node serves the data, and knows all nodes under their first names and current addresses.
func (c *startCase) verify(all []*machine) (id identity) {
	var members, peers []string
	for i, m := range all {
		members = append(members, fmt.Sprint(hostName(i), " ", m.address, " alive"))
		if i < servers {
			peers = append(peers, m.serverAddress())
		}
	}
	for _, m := range all {
		m.eventually("GET /v1/kv/before?raw", "kept")
		m.awaitPeers(peers)
		m.await("the members", func() error { return m.hasMembers(members) })
		if c.deny {
			m.expect("GET /v1/kv/before", "", http.StatusForbidden, "")
		}
		var status api.NodeStores
		m.await("the status", func() error { return m.read("/_status/stores", &status) })
		id.ClusterIDs, id.NodeIDs = append(id.ClusterIDs, status.ClusterID), append(id.NodeIDs, status.NodeID)
	}
	all[0].eventually("GET /v1/health/service/web?passing", fmt.Sprintf(`"Node":%q,"Address":%q`, hostName(servers), all[servers].address))
	var raft api.RaftConfiguration
	all[0].await("the configuration", func() error { return all[0].read("/v1/operator/raft/configuration?server-ids", &raft) })
	for _, s := range raft.Servers {
		id.Voters = append(id.Voters, fmt.Sprint(s.ID, " ", s.Voter))
	}
	return id
}

// awaitPeers waits until the node has the servers at these addresses, in any order.
func (m *machine) awaitPeers(want []string) {
	m.t.Helper()
	m.await("the servers", func() error {
		var got []string
		err := m.read("/v1/status/peers", &got)
		slices.Sort(got)
		if err == nil && !slices.Equal(got, slices.Sorted(slices.Values(want))) {
			err = fmt.Errorf("got %q, want %q", got, want)
		}
		return err
	})
}

func (m *machine) hasMembers(want []string) error {
	var members []api.Member
	if err := m.read("/v1/agent/members", &members); err != nil {
		return err
	}
	var got []string
	for _, member := range members {
		if member.Source == "gossip" {
			got = append(got, fmt.Sprint(member.Name, " ", member.Addr, " ", member.StatusText()))
		}
	}
	if !slices.Equal(got, want) {
		return fmt.Errorf("got %q, want %q", got, want)
	}
	return nil
}
