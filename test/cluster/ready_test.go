// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// Once a fault has lasted this long, a server or client node that reports ready must be able to write.
const serverBound, clientBound = 10 * time.Second, 15 * time.Second

// A site consists of the servers a, b and c and the client node g on separate machines, with TLS, default-deny ACLs and the
// default timing. Server a is the leader and receives g's requests, so g must switch servers if the leader fails. A client
// node's name determines which servers it prefers: with the addresses of virtual time, the name g gives the order a, b, c.
type site struct {
	*Cluster
	cluster atomic.Pointer[Cluster] // equal to Cluster, for nodes that dial before New returns
	links   *virtual.Network
	g       *node.Client
	closed  sync.Map     // virtual.Way → bool: new connections time out
	sent    atomic.Int64 // bytes from g to a
}

type sitePort struct {
	*virtual.Port
	site *site
	name string
}

var siteIPs = map[string]string{"a": "10.0.0.1", "b": "10.0.0.2", "c": "10.0.0.3", "g": "10.0.0.4"}

// Dial implements node.Network.
func (p sitePort) Dial(ctx context.Context, address string) (net.Conn, error) {
	c := p.site.cluster.Load()
	if c == nil {
		return nil, errors.New("the cluster is starting")
	}
	c.net.mu.Lock()
	to := c.net.names[address]
	c.net.mu.Unlock()
	if _, closed := p.site.closed.Load(virtual.Way{From: p.name, To: to}); closed {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	_, port, _ := net.SplitHostPort(address) // an invalid address is refused
	dialed, err := p.Port.Dial(ctx, net.JoinHostPort(siteIPs[to], port))
	if err == nil && p.name == "g" && to == "a" {
		return siteConn{dialed, &p.site.sent}, nil
	}
	return dialed, err
}

// siteConn counts the bytes that are written to a connection.
type siteConn struct {
	net.Conn
	sent *atomic.Int64
}

// Write implements net.Conn.
func (c siteConn) Write(b []byte) (int, error) {
	c.sent.Add(int64(len(b)))
	return c.Conn.Write(b)
}

func newSite(t *testing.T) *site {
	t.Helper()
	s, issue := &site{links: virtual.NewNetwork(virtual.LocalHop, siteIPs)}, ownCA(t)
	s.Cluster = New(t, Options{ID: clusterID, Configure: func(cfg *node.Config) {
		if secured(issue)(cfg); cfg.Node != "" {
			withACLBlock(node.ACLConfig{InitialManagementToken: "root"})(cfg)
			cfg.Network, cfg.Timing = sitePort{s.links.Attach(cfg.Node), s, cfg.Node}, node.Timing{}
		}
	}})
	s.cluster.Store(s.Cluster)
	(&wan{Cluster: s.Cluster}).lead("a")
	s.awaitResponse(s.Node("a"), "/v1/acl/token/self?token=root", "global-management")
	s.g = s.clientOn(sitePort{s.links.Attach("g"), s, "g"}, "g", "a", func(cfg *node.Config) { cfg.Security = issue(clientNodeRole, "g") })
	s.awaitHealthy()
	s.expectResponse(s.g, "PUT /v1/kv/k", "v", http.StatusForbidden, "")
	s.requireClientUsesLeader()
	time.Sleep(2 * time.Second) // the leader registers the nodes
	return s
}

// requireClientUsesLeader stops the test unless g sends a write to a. The connections are encrypted, so the write is
// recognized by its size, which is far above that of probes and gossip.
func (s *site) requireClientUsesLeader() {
	s.tb.Helper()
	const size = 64 << 10
	before := s.sent.Load()
	s.expectResponse(s.g, "PUT /v1/kv/k?token=root", strings.Repeat("v", size), http.StatusOK, "true")
	if sent := s.sent.Load() - before; sent < size {
		s.tb.Fatalf("the client node sent %d bytes to a during a write of %d: give it a name that prefers a", sent, size)
	}
}

func (s *site) api(name string) interface{ HTTPAddr() string } {
	if name == "g" {
		return s.g
	}
	return s.Node(name)
}

// verdict evaluates the health of the servers and the given client nodes, as holdfast status does.
func (c *Cluster) verdict(clients ...*node.Client) health.Verdict {
	var nodes []health.Node
	add := func(role health.Role, report api.NodeStores) {
		nodes = append(nodes, health.Node{Name: report.Node, Role: role, Engine: health.Running, Report: &report})
	}
	for _, name := range c.Names() {
		add(health.Voter, c.Node(name).Stores())
	}
	for _, client := range clients {
		add(health.Client, client.Stores())
	}
	return health.Judge(nodes, time.Now())
}

// ready returns the names of the nodes whose readiness check passes.
func (s *site) ready() (names string) {
	for _, name := range []string{"a", "b", "c", "g"} {
		if status, _ := s.request(s.api(name), http.MethodGet, "/_status/ready", ""); status == http.StatusOK {
			names += name
		}
	}
	return names
}

func (s *site) awaitHealthy() {
	s.tb.Helper()
	Eventually(s.tb, "a healthy cluster", func() error {
		time.Sleep(200 * time.Millisecond)
		// The certificates of the tests are short-lived.
		findings := slices.DeleteFunc(s.verdict(s.g).Findings, func(f health.Finding) bool { return f.Severity == health.Notice || f.Kind == health.Certificate })
		if ready := s.ready(); len(findings) > 0 || ready != "abcg" {
			return fmt.Errorf("ready: %s; findings: %v", ready, findings)
		}
		return nil
	})
}

// ways parses directions such as "ab ac".
func ways(pairs string) (all []virtual.Way) {
	for pair := range strings.FieldsSeq(pairs) {
		all = append(all, virtual.Way{From: pair[:1], To: pair[1:]})
	}
	return all
}

func dropsLarge(size int, pairs string) func(*site) func() {
	return func(s *site) func() { return s.links.DropLarge(size, ways(pairs)...) }
}

func firewall(pairs string) func(*site) func() {
	return func(s *site) func() { return s.links.Firewall(ways(pairs)...) }
}

func refusesNew(pairs string) func(*site) func() {
	return func(s *site) func() {
		for _, w := range ways(pairs) {
			s.closed.Store(w, true)
		}
		return s.closed.Clear
	}
}

// The cluster is idle while the fault starts, so only probes can reveal it.
func TestReadyImpliesWrite(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	for _, tc := range []struct {
		name    string
		fault   func(*site) (end func())
		ready   string
		moves   bool // whether leadership moves
		finding string
	}{
		{"the leader's large packets are lost", dropsLarge(1500, "ab ac"), "bcg", true, "the link from server a to server b fails: large packets"},
		{"large packets to one follower are lost", dropsLarge(1500, "ab"), "abcg", false, "server b is reachable only through server c: large packets"},
		{"jumbo frames from one follower are lost", dropsLarge(8500, "ba"), "abcg", false, "server a is reachable only through server c: large packets"},
		{"all large packets of one follower are lost", dropsLarge(1500, "ba bc"), "acg", false, "large packets between this server and a, the leader, are lost"},
		{"all large packets between servers are lost", dropsLarge(1500, "ab ac ba bc ca cb"), "", false, "a, the leader of partition default, cannot commit writes"},
		{"the leader's port is closed", firewall("ba ca ga"), "bcg", true, "the link from server b to server a fails: connections from b"},
		{"the leader's port is closed to one follower", firewall("ba"), "abcg", false, "server a is reachable only through server c"},
		{"one follower can connect to no server", firewall("ba bc"), "acg", false, "this server cannot forward requests to a, the leader"},
		{"the leader's port is closed to new connections", refusesNew("ba ca ga"), "abcg", false, "the link from server b to server a fails: new connections"},
		{"one follower gets no new connections to the leader", refusesNew("ba"), "abcg", false, "server a is reachable only through server c: new connections"},
		{"the client node's large packets are lost", dropsLarge(1500, "ga gb gc"), "abc", false, "the link from node g to the server at"},
		{"large packets to the client node are lost", dropsLarge(1500, "ag bg cg"), "abc", false, "large packets are lost"},
		{"the client node's large packets reach one server", dropsLarge(1500, "ga gb"), "abcg", false, ""},
		{"the client node can connect to no server", firewall("ga gb gc"), "abc", false, "the links from node g to all servers fail"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				s := newSite(t)
				end := tc.fault(s)
				time.Sleep(serverBound)
				if got, want := strings.TrimSuffix(s.ready(), "g"), strings.TrimSuffix(tc.ready, "g"); got != want {
					t.Errorf("the servers %q are ready, want %q", got, want)
				}
				time.Sleep(clientBound - serverBound)
				v := s.verdict(s.g)
				if got := s.ready(); got != tc.ready || (v.Leaders["default"] != "a") != tc.moves {
					t.Errorf("%q are ready and %q leads, want %q", got, v.Leaders["default"], tc.ready)
				}
				if !strings.Contains(fmt.Sprint(v.Findings), tc.finding) {
					t.Errorf("no finding contains %q: %v", tc.finding, v.Findings)
				}
				for _, name := range tc.ready {
					s.expectResponse(s.api(string(name)), "PUT /v1/kv/k?token=root", strings.Repeat("v", 64<<10), http.StatusOK, "true")
				}
				end()
				s.awaitHealthy()
				s.expectResponse(s.api("a"), "PUT /v1/kv/k?token=root", strings.Repeat("v", 64<<10), http.StatusOK, "true")
			})
		})
	}
}

// Nobody asks whether the node is ready, so it does not test its path, and its server's keep-alives still arrive. The test fails if
// the node ignores how many bytes they acknowledge.
func TestLargeWriteLeavesAServerThatItDoesNotReach(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		s := newSite(t)
		time.Sleep(135 * time.Second) // virtual; the node has just tested its path for the last time
		dropsLarge(1500, "ga")(s)
		start := time.Now()
		s.expectResponse(s.g, "PUT /v1/kv/k?token=root", strings.Repeat("v", 4000), http.StatusOK, "true")
		if took := time.Since(start); took > 6*time.Second {
			t.Errorf("the write took %v", took)
		}
	})
}

// A tunnel replaces the link before a write that is already in flight times out.
func TestLargeWriteTakesTunnel(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		s := newSite(t)
		dropsLarge(1500, "ba")(s)
		s.expectResponse(s.api("b"), "PUT /v1/kv/k?token=root", strings.Repeat("v", 4000), http.StatusOK, "true")
	})
}

// Only the forwarding connection stops delivering, as when a firewall drops its state.
func TestSilentForwardingConnection(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		follower := c.Follower("default")
		c.Put(follower, "k", "1")
		c.net.silenceForwarding(follower)
		time.Sleep(4 * time.Second)
		if err := c.Node(follower).Ready(); err == nil || c.verdict().Status == health.Healthy {
			t.Errorf("the follower is ready, or the cluster is healthy: %v", err)
		}
		c.Put(follower, "k", "2")
		Eventually(t, "the follower to be ready", c.Node(follower).Ready)
	})
}

// Both followers acknowledge heartbeats but no entries, and neither could take over as leader.
func TestLeaderWithoutProgress(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		leader := c.Leader("default")
		c.Put(leader, "k", "1")
		for _, name := range c.Names() {
			if name != leader {
				c.Data(name).Freeze()
			}
		}
		if _, err := c.Node(leader).Apply(t.Context(), "default", kv.Command{Op: kv.OpPut, Key: "k"}); err == nil {
			t.Fatal("a write succeeded")
		}
		for _, name := range c.Names() {
			if c.Node(name).Ready() == nil {
				t.Errorf("%s is ready", name)
			}
		}
		if v := c.verdict(); v.Status != health.Unavailable || v.Findings[0].Kind != health.NoProgress || v.FailureTolerance != 0 || len(v.Ready) > 0 {
			t.Errorf("verdict: %+v", v)
		}
		c.Thaw()
		for _, name := range c.Names() {
			Eventually(t, name+" to be ready", c.Node(name).Ready)
		}
	})
}

// A large write blocks all of the leader's later entries, while its heartbeats are still acknowledged.
func TestLargeWriteDeposesLeader(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		s := newSite(t)
		dropsLarge(1500, "ab ac")(s)
		start := time.Now()
		s.request(s.api("a"), http.MethodPut, "/v1/kv/k?token=root", strings.Repeat("v", 4000))
		time.Sleep(clientBound - time.Since(start))
		if got := s.ready(); got != "bcg" {
			t.Errorf("%q are ready", got)
		}
		s.expectResponse(s.g, "PUT /v1/kv/k?token=root", strings.Repeat("v", 4000), http.StatusOK, "true")
	})
}

// The fault starts right after a follower's restart, before the leader has opened all of its connections again. No new TLS
// handshake passes, so the leader cannot check that follower's disks, and may not even know that it runs.
func TestLargeWriteDeposesLeaderThatCannotConnect(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	for name, pause := range map[string]time.Duration{"no heartbeats": 0, "heartbeats but no checks": 300 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				s := newSite(t)
				s.Stop("c")
				s.Start("c")
				Eventually(t, "c to be ready", s.Node("c").Ready)
				time.Sleep(pause)
				dropsLarge(1500, "ab ac")(s)
				start := time.Now()
				s.request(s.api("a"), http.MethodPut, "/v1/kv/k?token=root", strings.Repeat("v", 4000))
				time.Sleep(clientBound - time.Since(start))
				s.expectResponse(s.api("b"), "PUT /v1/kv/k?token=root", strings.Repeat("v", 4000), http.StatusOK, "true")
			})
		})
	}
}

// Slow disks still commit, so all servers must stay ready.
func TestReadyOnSlowDisks(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	for _, side := range []bool{false, true} {
		t.Run(fmt.Sprint("side disks ", side), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{Side: side, Configure: func(cfg *node.Config) { cfg.Timing = node.Timing{} }})
				leader := c.Leader("default")
				for _, name := range c.Names() {
					Eventually(t, name+" to be ready", c.Node(name).Ready)
				}
				time.Sleep(2 * time.Second) // a background flush of the start would double the first slow one, which counts as a stall
				c.SlowDisks(time.Second)
				ctx, stop := context.WithTimeout(t.Context(), 15*time.Second)
				var writers sync.WaitGroup
				defer writers.Wait()
				defer stop()
				writers.Go(func() {
					for n := c.Node(leader); ctx.Err() == nil; {
						if _, err := n.Apply(t.Context(), "default", kv.Command{Op: kv.OpPut, Key: "k"}); err != nil {
							t.Error(err)
						}
					}
				})
				for ; ctx.Err() == nil && !t.Failed(); time.Sleep(50 * time.Millisecond) {
					for _, name := range c.Names() {
						if err := c.Node(name).Ready(); err != nil {
							t.Errorf("%s: %v", name, err)
						}
					}
				}
			})
		})
	}
}
