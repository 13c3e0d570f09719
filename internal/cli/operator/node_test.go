// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operator

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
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

// unresponsiveNode returns the status of a node whose query failed with err.
func unresponsiveNode(name string, err error) nodeStatus {
	n := nodeStatus{Name: name, Address: name + ":8500", cluster: "c1"}
	n.fail(err)
	return n
}

// withRaftConfig gives a node a raft configuration. servers lists names with optional last indexes, as in "a=100 b=90". Names
// that start with "nv" are non-voters.
func withRaftConfig(leader, servers string) func(*nodeStatus) {
	return func(n *nodeStatus) {
		for word := range strings.FieldsSeq(servers) {
			name, last, _ := strings.Cut(word, "=")
			s := api.RaftServer{ID: name, Node: name, Address: name + ":8300", Leader: name == leader, Voter: !strings.HasPrefix(name, "nv")}
			_, _ = fmt.Sscan(last, &s.LastIndex) // 0 if omitted
			n.conf.Servers = append(n.conf.Servers, s)
		}
	}
}

// TestNodeStatus checks the output for degraded clusters. It fails if any one of these is removed: the comparison of
// cluster IDs, the check for failed partitions, or the row for a server that was not found.
func TestNodeStatus(t *testing.T) {
	refused := fmt.Errorf("dial: %w", syscall.ECONNREFUSED)
	for _, tc := range []struct {
		name  string
		asked string
		nodes []nodeStatus
		// want holds the node's name and the columns from LIVE on, except STARTED, UP and VERSION, followed by the text
		// below the table.
		want string
	}{
		{"healthy cluster", "a:8500", []nodeStatus{
			respondingNode("a", "Leader", "a", withRaftConfig("a", "a=100 b=100 nv1=98")), respondingNode("b", "Follower", "a"), respondingNode("nv1", "Follower", "a"),
		}, `
a    yes  leader    a  yes  0  primary  2  -
b    yes  follower  a  yes  0  primary  2  12ms
nv1  yes  follower  a  no   2  primary  2  12ms
`},
		{"one voter is down", "a:8500", []nodeStatus{
			respondingNode("a", "Leader", "a", withRaftConfig("a", "a=100 b=60")), unresponsiveNode("b", refused),
		}, `
a  yes          leader  a  yes  0   primary  2  -
b  no: refused  -       -  yes  40  -        -  -

b is not live: nothing is listening at b:8500, so no engine is serving there. See its log for why it exited, and restart it, unless its process is still blocked on a stalled disk, which its agent's status reports. The address was inferred from its server address and the port of the queried node: specify another with -http-addr. The leader, a, lists it as a voter, 40 entries behind.
`},
		{"leader is down and has no successor", "a:8500,b:8500", []nodeStatus{
			unresponsiveNode("a", context.DeadlineExceeded), respondingNode("b", "Candidate", "", withRaftConfig("", "a b=60")),
		}, `
a  no: no response within 2s  -          -  yes  -  -        -  -
b  yes                      candidate  -  yes  -  primary  2  12ms

partition default has no leader and accepts no writes: voters without a leader: b; voters that are down or unreachable: a. Check that a majority of the voters run and reach each other on the server port. Restart missing servers with their disks unchanged. If a majority is permanently lost, see ` + "`holdfast operator recover`" + `.

a is not live: a:8500 does not respond: its machine or the network is down, or the process is stopped or blocked in the kernel. No leader responds; b lists it as a voter.
`},
		{"failed engine still responds", "a:8500,b:8500", []nodeStatus{
			respondingNode("a", "Leader", "a", withRaftConfig("a", "a=100 b")),
			respondingNode("b", "Follower", "a", func(n *nodeStatus) { n.Stores[0].Partitions[0].Error = "write /data: no space left" }),
		}, `
a  yes                leader    a  yes  0  primary  2  -
b  no: engine failed  follower  a  yes  -  primary  2  12ms

b is not live: partition default: write /data: no space left. See its log for details. Restart it once the cause is fixed. The leader, a, lists it as a voter; it has accepted no entries in this term.
`},
		{"raft has shut down", "a:8500", []nodeStatus{respondingNode("a", "Shutdown", "")}, `
a  no: engine failed  shutdown  -  -  -  primary  2  12ms

a is not live: partition default: it has shut down. See its log for details. Restart it once the cause is fixed.
`},
		{"two servers on one host, one with an unknown port", "a:8500", []nodeStatus{
			respondingNode("a", "Leader", "a", withRaftConfig("a", "a=100 b=100")),
		}, `
a  yes            leader  a  yes  0  primary  2  -
b  no: not found  -       -  yes  0  -        -  -

b is not live: this server is in the raft configuration, but the address of its HTTP API is unknown. Specify it with -http-addr. The leader, a, lists it as a voter, 0 entries behind.
`},
		{"removed node, and a foreign node with a duplicate name", "a:8500,x:8500,b:8500", []nodeStatus{
			respondingNode("a", "Leader", "a", withRaftConfig("a", "a=100")),
			respondingNode("a", "Leader", "a", withRaftConfig("a", "a=7 y=7"), func(n *nodeStatus) {
				n.Address, n.cluster, n.ClusterID, n.Cluster = "x:8500", "c2", "c2", "other"
				n.Stores[0].Partitions[0].Term = 99
			}),
			respondingNode("b", "Follower", ""),
			{Name: "y", Address: "y:8500", cluster: "c2"},
		}, `
a  yes                  leader    a  yes      0  primary  2  -
a  no: another cluster  leader    a  -        -  primary  2  -
b  yes                  follower  -  removed  -  primary  2  12ms

a is not live: x:8500 belongs to cluster other (c2), and a:8500 to orders (c1). Query each cluster separately.
`},
		{"remote API requires TLS", "127.0.0.1:8500", []nodeStatus{
			respondingNode("a", "Leader", "a", withRaftConfig("a", "a=100"), func(n *nodeStatus) { n.Address = "127.0.0.1:8500" }),
			{Name: "b", Address: "10.0.0.2:8500", err: syscall.ECONNREFUSED, cluster: "c1"},
		}, `
a  yes          leader  a  yes      0  primary  2  -
b  no: refused  -       -  removed  -  -        -  -

b is not live: nothing is listening at 10.0.0.2:8500. An engine with certificates serves other machines only over TLS: retry with a client certificate. If the engine has no certificates, it is not running: see its log. The address was inferred from its server address and the port of the queried node: specify another with -http-addr. The leader, a, has no such server in its raft configuration.
`},
		{"two stores, one with a hung disk", "a:8500", []nodeStatus{
			respondingNode("a", "Leader", "a", func(n *nodeStatus) {
				n.Stores = append(n.Stores, api.Store{Path: "/data2", Failover: api.Failover{Active: "secondary", SwitchCount: 3, HungNS: 4.2e9},
					Partitions: []api.Partition{{Name: "p2", State: "Follower", Leader: "b", LastContactMS: 30}}})
			}),
		}, `
a  yes  default=leader p2=follower  default=a p2=b  -  -  /data=primary /data2=secondary (hung 4s)  5  30ms
`},
		{"follower without any leader contact", "a:8500", []nodeStatus{
			respondingNode("a", "Follower", "", func(n *nodeStatus) { n.Stores[0].Partitions[0].LastContactMS = -1 }),
		}, `
a  yes  follower  -  -  -  primary  2  never
`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var out bytes.Buffer
			if err := printNodes(&out, assessLiveness(strings.Split(tc.asked, ","), tc.nodes), noon); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(squeeze(strings.TrimSpace(tc.want)), columns(out.String())); diff != "" {
				t.Error(diff)
			}
		})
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
			n := nodeStatus{Address: tc.address}
			queryNode(t.Context(), &n, api.Config{})
			if n.err == nil {
				t.Fatal("the query succeeded, want an error")
			}
			if got, detail := classifyQueryError(n.err, n.Address, false); got != tc.want {
				t.Errorf("%q, want %q: %s", got, tc.want, detail)
			}
		})
	}
}
