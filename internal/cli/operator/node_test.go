// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operator

import (
	"bytes"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

var noon = time.Date(2026, 3, 4, 12, 0, 0, 0, time.UTC)

// respondingNode returns the status of a responding node in the cluster "orders".
func respondingNode(name, state, leader string, change ...func(*nodeStatus)) nodeStatus {
	contact := int64(12)
	if state == "Leader" {
		contact = 0
	}
	n := nodeStatus{Name: name, Address: name + ":8500", cluster: "c1", NodeStores: &api.NodeStores{
		Node: name, Cluster: "orders", ClusterID: "c1", Version: "1.0", StartedAt: noon.Add(-3 * time.Hour),
		Stores: []api.Store{{Path: "/data", Failover: api.Failover{Active: "primary", SwitchCount: 2},
			Partitions: []api.Partition{{Name: "default", State: state, Leader: leader, Term: 7, LastContactMS: contact}}}},
	}}
	for _, f := range change {
		f(&n)
	}
	return n
}

// leading gives a node the view of a leader. replicas lists names with optional last indexes, as in "a=100 b=90". Names that
// start with "nv" are non-voters.
func leading(replicas string) func(*nodeStatus) {
	return func(n *nodeStatus) {
		for word := range strings.FieldsSeq(replicas) {
			name, last, _ := strings.Cut(word, "=")
			r := api.Replica{Node: name, Voter: !strings.HasPrefix(name, "nv")}
			_, _ = fmt.Sscan(last, &r.LastIndex) // 0 if omitted
			n.Replicas = append(n.Replicas, r)
		}
	}
}

func logEndsAt(index uint64) func(*nodeStatus) {
	return func(n *nodeStatus) { n.Stores[0].Partitions[0].LastIndex = index }
}

// observing returns a server's node whose survey has the servers that respond, including itself, and those that are down.
func observing(self nodeStatus, others []nodeStatus, down ...surveyedServer) fakeNode {
	s := &survey{Observer: self.Name}
	nodes := append([]nodeStatus{self}, others...)
	for _, n := range nodes {
		s.Servers = append(s.Servers, surveyedServer{Name: n.Name, Report: n.NodeStores})
	}
	for _, server := range down {
		s.Servers = append(s.Servers, server)
		nodes = append(nodes, nodeStatus{Name: server.Name, Error: server.Error})
	}
	for i := range s.Servers {
		server := &s.Servers[i]
		server.Address = server.Name + ":8300"
		server.Voter = !strings.HasPrefix(server.Name, "nv")
	}
	s.Health = verdictOf("c1", nodes, s.Servers)
	s.Leaders = s.Health.Leaders
	return fakeNode{report: self.NodeStores, survey: s}
}

// TestNodeStatus checks the output for degraded clusters. As behind a firewall, this machine reaches only the nodes that are
// keys of the network. It fails without the comparison of cluster IDs, or the check for failed partitions.
func TestNodeStatus(t *testing.T) {
	type nodes = []nodeStatus
	node := respondingNode
	foreign := node("a", "Leader", "a", leading("a=7 y=7"), func(n *nodeStatus) { n.ClusterID, n.Cluster = "c2", "other" })
	for _, tc := range []struct {
		name    string
		asked   string
		network fakeNetwork
		// want holds the node's name and the columns from LIVE on, except STARTED, UP and VERSION, followed by the text
		// below the table.
		want string
	}{
		{"healthy cluster, on a follower", "b", fakeNetwork{
			"b": observing(node("b", "Follower", "a"), nodes{node("a", "Leader", "a", leading("a=100 b=100 nv1=98")), node("nv1", "Follower", "a")}),
		}, `
a    yes  leader    a  yes  0  primary  2  -
b    yes  follower  a  yes  0  primary  2  12ms
nv1  yes  follower  a  no   2  primary  2  12ms
`},
		{"one voter is down", "c", fakeNetwork{
			"c": observing(node("c", "Follower", "a"), nodes{node("a", "Leader", "a", leading("a=100 b=60 c=100"))},
				surveyedServer{Name: "b", Error: "connection refused", Reason: "refused"}),
		}, `
a  yes          leader    a  yes  0   primary  2  -
b  no: refused  -         -  yes  40  -        -  -
c  yes          follower  a  yes  0   primary  2  12ms

b is not live: nothing is listening at b:8300, so no engine is serving there. See its log for why it exited, and restart it, unless its process is still blocked on a stalled disk, which its agent's status reports. The leader, a, lists it as a voter, 40 entries behind.
`},
		{"a leader that reports no replicas", "c", fakeNetwork{
			"c": observing(node("c", "Follower", "a", logEndsAt(97)), nodes{node("a", "Leader", "a", logEndsAt(100))}, surveyedServer{Name: "b", Error: "EOF", Reason: "unreachable"}),
		}, `
a  yes              leader    a  yes  0  primary  2  -
b  no: unreachable  -         -  yes  -  -        -  -
c  yes              follower  a  yes  3  primary  2  12ms

b is not live: c cannot reach it at b:8300: EOF. Its machine or the network is down, or the process is stopped or blocked in the kernel. Server c lists it as a voter.
`},
		{"through a client node", "web", fakeNetwork{
			"web": {report: node("web", "", "", func(n *nodeStatus) { n.Stores = nil }).NodeStores, survey: observing(node("a", "Leader", "a", leading("a=100")), nil).survey},
		}, `
a    yes  leader  a  yes  0  primary  2  -
web  yes  -       -  -    -  -        0  -
`},
		{"servers without a survey", "a", fakeNetwork{
			"a": {report: node("a", "Leader", "a", logEndsAt(100)).NodeStores, raft: &api.RaftConfiguration{Servers: []api.RaftServer{
				{Node: "a", Address: "a:8300", Voter: true}, {Node: "b", Address: "b:8300", Voter: true}, {Node: "c", Address: "a:8301", Voter: true},
			}}},
			"b": {report: node("b", "Follower", "a", logEndsAt(99)).NodeStores},
		}, `
a  yes            leader    a  yes  0  primary  2  -
b  yes            follower  a  yes  1  primary  2  12ms
c  no: not found  -         -  yes  -  -        -  -

c is not live: the address of its HTTP API is unknown; specify it with -http-addr. Server a lists it as a voter.
`},
		{"leader is down and has no successor", "a,b", fakeNetwork{
			"b": observing(node("b", "Candidate", ""), nil, surveyedServer{Name: "a", Error: "no response within 2s", Reason: "no response within 2s"}),
		}, `
a  no: no response within 2s  -          -  yes  -  -        -  -
b  yes                      candidate  -  yes  -  primary  2  12ms

partition default has no leader and accepts no writes: voters without a leader: b; voters that are down or unreachable: a. Check that a majority of the voters run and reach each other on the server port. Restart missing servers with their disks unchanged. If a majority is permanently lost, see ` + "`holdfast operator recover`" + `.

a is not live: b cannot reach it at a:8300: no response within 2s. Its machine or the network is down, or the process is stopped or blocked in the kernel. No leader responds; b lists it as a voter.
`},
		{"failed engine still responds", "a", fakeNetwork{
			"a": observing(node("a", "Leader", "a", leading("a=100 b")),
				nodes{node("b", "Follower", "a", func(n *nodeStatus) { n.Stores[0].Partitions[0].Error = "write /data: no space left" })}),
		}, `
a  yes                leader    a  yes  0  primary  2  -
b  no: engine failed  follower  a  yes  -  primary  2  12ms

b is not live: partition default: write /data: no space left. See its log for details. Restart it once the cause is fixed. The leader, a, lists it as a voter; it has accepted no entries in this term.
`},
		{"raft has shut down", "a", fakeNetwork{"a": {report: node("a", "Shutdown", "").NodeStores}}, `
a  no: engine failed  shutdown  -  -  -  primary  2  12ms

a is not live: partition default: it has shut down. See its log for details. Restart it once the cause is fixed.
`},
		{"removed node, and a foreign node with a duplicate name", "b,x", fakeNetwork{
			"b": observing(node("b", "Follower", ""), nodes{node("a", "Leader", "a", leading("a=100"))}),
			"x": {report: foreign.NodeStores},
		}, `
a  yes                  leader    a  yes      0  primary  2  -
a  no: another cluster  leader    a  -        -  primary  2  -
b  yes                  follower  -  removed  -  primary  2  12ms

a is not live: x:8500 belongs to cluster other (c2), and b:8500 to orders (c1). Query each cluster separately.
`},
		{"two stores, one with a hung disk", "a", fakeNetwork{
			"a": observing(node("a", "Leader", "a", leading("a=100"), func(n *nodeStatus) {
				n.Stores = append(n.Stores, api.Store{Path: "/data2", Failover: api.Failover{Active: "secondary", SwitchCount: 3, HungNS: 4.2e9},
					Partitions: []api.Partition{{Name: "p2", State: "Follower", Leader: "b", LastContactMS: 30}}})
			}), nil),
		}, `
a  yes  default=leader p2=follower  default=a p2=b  yes  0  /data=primary /data2=secondary (hung 4s)  5  30ms
`},
		{"follower without any leader contact", "a", fakeNetwork{
			"a": observing(node("a", "Follower", "", func(n *nodeStatus) { n.Stores[0].Partitions[0].LastContactMS = -1 }), nodes{node("b", "Leader", "b")}),
		}, `
a  yes  follower  -  yes  -  primary  2  never
b  yes  leader    b  yes  -  primary  2  -
`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			addresses := strings.Fields(strings.ReplaceAll(tc.asked+",", ",", ":8500 "))
			seen, err := observeCluster(t.Context(), addresses, api.Config{HTTPClient: &http.Client{Transport: tc.network}})
			if err != nil {
				t.Fatal(err)
			}
			var out bytes.Buffer
			if err := printNodes(&out, seen.liveness(), seen.verdict, noon); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(squeeze(strings.TrimSpace(tc.want)), columns(out.String())); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestCheckNeedsTheServers(t *testing.T) {
	client := fakeNode{report: &api.NodeStores{Node: "web", ClusterID: "c1"}}
	if err := runAt(t, client, nodeStatusCommand, "-check"); err == nil || !strings.Contains(err.Error(), "whether the servers are live") {
		t.Errorf("-check through a client node without servers: %v", err)
	}
	for _, args := range [][]string{nil, {"-check", "web"}} {
		if err := runAt(t, client, nodeStatusCommand, args...); err != nil {
			t.Errorf("%q: %v", args, err)
		}
	}
}

// columns removes the header and the columns that are the same in all cases.
func columns(table string) string {
	head, below, _ := strings.Cut(table, "\n\n")
	lines := strings.Split(strings.TrimSpace(head), "\n")
	at := func(line, name string) (string, string) {
		i := strings.Index(lines[0], name)
		return line[:i], line[i:]
	}
	var out []string
	for _, line := range lines[1:] {
		front, back := at(line, "ROLE")
		live, _ := at(front, "STARTED")
		name, _ := at(live, "ADDRESS")
		_, live = at(live, "LIVE")
		out = append(out, name+"  "+live+"  "+back)
	}
	text := strings.Join(out, "\n")
	if below != "" {
		text += "\n\n" + strings.TrimSpace(below)
	}
	return squeeze(text)
}

// squeeze reduces the padding between columns to two spaces.
func squeeze(text string) string {
	var out []string
	for line := range strings.SplitSeq(text, "\n") {
		var fields []string
		for f := range strings.SplitSeq(line, "  ") {
			if f = strings.TrimSpace(f); f != "" {
				fields = append(fields, f)
			}
		}
		out = append(out, strings.Join(fields, "  "))
	}
	return strings.Join(out, "\n")
}

// TestClassifyQueryError provokes real failures, so that it notices if a change in the client or the standard library alters
// their error types.
func TestClassifyQueryError(t *testing.T) {
	serve := func(h http.HandlerFunc) string {
		s := httptest.NewServer(h)
		t.Cleanup(s.Close)
		return s.Listener.Addr().String()
	}
	closed, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	_ = closed.Close() // connections to its port are now refused
	for _, tc := range []struct{ name, address, want string }{
		{"closed port", closed.Addr().String(), "refused"},
		{"another application", serve(http.NotFound), "responds with 404"},
		{"no JSON", serve(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "hello") }), "not an engine"},
		{"connection broken", serve(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }), "unreachable"},
		{"no address", "http://", "unreachable"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			n := queryReports(t.Context(), []string{tc.address}, api.Config{})[0]
			if n.err == nil {
				t.Fatal("the query succeeded, want an error")
			}
			if got, detail := classifyQueryError(n.err, n.Address); got != tc.want {
				t.Errorf("%q, want %q: %s", got, tc.want, detail)
			}
		})
	}
}
