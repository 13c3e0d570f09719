// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build root

package redirect_test

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/redirect"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

const agentURL = "http://127.0.0.1:8500/"

var (
	usualAgent = options.ConsulAgent{HTTPAddress: "127.0.0.1:8500"}
	usualNode  = redirect.Listeners{HTTP: addresses("127.0.0.1:18500")}
)

// Writes fail if the rules match more than a handshake, if mayClose always holds, or if the table without routes has no "ct".
func TestNoRequestFails(t *testing.T) {
	if !enter(t) {
		return
	}
	agent, node := serve(t, "agent", "127.0.0.1:8500"), serve(t, "node", "127.0.0.1:18500")
	plan := newPlan(t, usualAgent, usualNode)
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()

	const blockers = 3
	for range blockers {
		clients.Go(func() {
			c := newClient(nil)
			for query := ""; ; query = "?wait=3s" {
				_, err := send(ctx, c, http.MethodGet, agentURL+query)
				if ctx.Err() != nil {
					return
				}
				if err != nil {
					t.Errorf("a blocking query failed: %v", err)
				}
			}
		})
	}
	var acknowledged atomic.Int64
	writers := [...]struct {
		query string
		pause time.Duration
	}{
		// A response in the clock tick of its request looks like a request in flight, so this writer must pause for over a second.
		{"", 1200 * time.Millisecond},
		// The longest tick of Linux is 10 ms.
		{"?wait=15ms", 250 * time.Millisecond},
		{"?wait=150ms", 250 * time.Millisecond},
		{"?wait=400ms", 250 * time.Millisecond},
		// Only the lengths of its silences tell this writer's pauses from its writes.
		{"?wait=100ms&early", 800 * time.Millisecond},
	}
	var servedBy [len(writers)]atomic.Value
	for i, writer := range writers {
		clients.Go(func() {
			c := newClient(nil)
			for ok := true; ok; ok = retry.Sleep(ctx, writer.pause) {
				name, err := send(context.WithoutCancel(ctx), c, http.MethodPut, agentURL+writer.query)
				if err != nil {
					t.Errorf("a write failed: %v", err)
				}
				acknowledged.Add(1)
				servedBy[i].Store(name)
			}
		})
	}
	// await returns while a write is in flight.
	await := func(name string, serves, other *server) {
		t.Helper()
		wait.Within(t, patience, "all clients use the "+name, func() bool {
			all := serves.waiting.Load() > blockers && other.waiting.Load() == 0
			for i := range servedBy {
				all = all && servedBy[i].Load() == name
			}
			return all
		})
	}

	await("agent", agent, node)
	if problem := redirect.Bypasses(ctx, usualAgent); !strings.Contains(problem, "is not redirected") {
		t.Errorf("before the redirect, the problem is %q", problem)
	}
	if result := complete(t, plan.Apply); result.Closed != blockers+len(servedBy) {
		t.Errorf("%d connections were closed, want one for each client", result.Closed)
	}
	await("node", node, agent)
	if result := complete(t, plan.Apply); result.Closed != 0 {
		t.Errorf("a repetition closed %d connections", result.Closed)
	}
	if problem := redirect.Bypasses(ctx, usualAgent); problem != "" {
		t.Error(problem)
	}

	await("node", node, agent)
	complete(t, plan.Undo)
	await("agent", agent, node)
	complete(t, plan.Undo)
	if rules := run(t, "nft list ruleset"); rules != "" {
		t.Errorf("rules remain:\n%s", rules)
	}
	stop()
	clients.Wait()
	if executed := agent.writes.Load() + node.writes.Load(); executed != acknowledged.Load() {
		t.Errorf("%d writes were executed, and %d acknowledged", executed, acknowledged.Load())
	}
}

// A connection with unread data never counts as idle.
func TestBusyConnectionIsNamed(t *testing.T) {
	if !enter(t) {
		return
	}
	l, err := net.Listen("tcp", "127.0.0.1:8500")
	must(t, err)
	defer l.Close()
	serve(t, "node", "127.0.0.1:18500")
	conn, err := net.Dial("tcp", "127.0.0.1:8500")
	must(t, err)
	defer conn.Close()
	_, err = conn.Write([]byte("PUT"))
	must(t, err)

	result, err := newPlan(t, usualAgent, usualNode).Apply(t.Context(), 1500*time.Millisecond)
	must(t, err)
	if r := result.Remaining; len(r) != 1 || r[0].Client.String() != conn.LocalAddr().String() || r[0].Process.PID != os.Getpid() {
		t.Errorf("got %+v, want the connection from %s of process %d", r, conn.LocalAddr(), os.Getpid())
	}
	reaches(t, nil, "127.0.0.1:8500", "node")
	if problem := redirect.Bypasses(t.Context(), usualAgent); !strings.Contains(problem, "1 direct connection") {
		t.Errorf("the problem is %q", problem)
	}
}

// A resolver keeps its socket, and with it the entry that a firewall has created in the connection tracking.
func TestDNSSocketsFollow(t *testing.T) {
	if !enter(t) {
		return
	}
	run(t, "nft add table inet firewall ; add chain inet firewall out { type filter hook output priority 0 ; } ; add rule inet firewall out ct state new accept")
	for name, address := range map[string]string{"agent": "127.0.0.1:8600", "node": "127.0.0.1:18600"} {
		serve(t, name, address)
		serveUDP(t, name, address)
	}
	agent, node := usualAgent, usualNode
	agent.DNSAddress, node.DNS = "127.0.0.1:8600", addresses("127.0.0.1:18600")
	plan := newPlan(t, agent, node)
	resolver, err := net.Dial("udp", agent.DNSAddress)
	must(t, err)
	source := &net.UDPAddr{IP: redirect.Source(netip.MustParseAddr("127.0.0.1")).AsSlice()}
	forwarder, err := (&net.Dialer{LocalAddr: source}).Dial("udp", agent.DNSAddress)
	must(t, err)
	check := func(want string) {
		t.Helper()
		reaches(t, nil, agent.DNSAddress, want)
		if got, own := query(resolver), query(forwarder); got != want || own != "agent" {
			t.Errorf("a resolver reaches %q, want %q; the node reaches %q", got, want, own)
		}
	}
	check("agent")
	complete(t, plan.Apply)
	check("node")
	complete(t, plan.Undo)
	check("agent")
}

// The kernel translates a destination only once, so these clients stay with the agent without the chain admit. Without the rule that
// forgets a client, the socket gets no answer from the node's own port.
func TestForwardedPortsAreCarried(t *testing.T) {
	if !enter(t) {
		return
	}
	guest := addGuest(t)
	run(t, `nft add table inet theirs ; add chain inet theirs out { type nat hook output priority -100 ; } ;
		add chain inet theirs in { type nat hook prerouting priority -100 ; }`)
	for _, rule := range []string{"udp dport 53 redirect to :8600", "tcp dport 53 redirect to :8600", "tcp dport 80 redirect to :8500"} {
		run(t, "nft add rule inet theirs out "+rule+" ; add rule inet theirs in "+rule)
	}
	for name, prefix := range map[string]string{"agent": "0.0.0.0:", "node": "0.0.0.0:1"} {
		serve(t, name, prefix+"8500")
		serve(t, name, prefix+"8600")
		serveUDP(t, name, prefix+"8600")
	}
	agent := options.ConsulAgent{HTTPAddress: "0.0.0.0:8500", DNSAddress: "0.0.0.0:8600"}
	plan := newPlan(t, agent, redirect.Listeners{HTTP: addresses("0.0.0.0:18500"), DNS: addresses("0.0.0.0:18600")})
	local := new(net.Dialer).DialContext
	lasting := newClient(nil)
	defer lasting.CloseIdleConnections()
	check := func(want string) {
		t.Helper()
		for host, dial := range map[string]dialFunc{"127.0.0.1": local, "[::1]": local, "192.0.2.1": guest} {
			reaches(t, dial, host+":80", want)
			reaches(t, dial, host+":53", want)
			resolver, err := dial(t.Context(), "udp", host+":53")
			must(t, err)
			if got := query(resolver); got != want {
				t.Errorf("a query to %s:53 reaches %q, want %q", host, got, want)
			}
			must(t, resolver.Close())
		}
		if got, err := send(t.Context(), lasting, http.MethodPut, "http://127.0.0.1:80"); got != want {
			t.Errorf("a lasting connection wrote to %q (%v), want %q", got, err, want)
		}
	}
	check("agent")
	complete(t, plan.Apply)
	check("node")
	if result := complete(t, plan.Apply); result.Closed != 0 {
		t.Errorf("a repetition closed %d connections", result.Closed)
	}
	check("node")

	for _, port := range []string{"53", "18600", "8600"} {
		resolver, err := (&net.Dialer{LocalAddr: &net.UDPAddr{Port: 4000}}).Dial("udp4", "127.0.0.1:"+port)
		must(t, err)
		if got := query(resolver); got != "node" {
			t.Errorf("a query from a reused port to port %s reaches %q", port, got)
		}
		must(t, resolver.Close())
	}
	complete(t, plan.Undo)
	check("agent")
}

func TestLostDNSRouteIsABypass(t *testing.T) {
	if !enter(t) {
		return
	}
	for _, port := range []string{"8500", "8600"} {
		serve(t, "agent", "127.0.0.1:"+port)
		serve(t, "node", "127.0.0.1:1"+port)
	}
	complete(t, newPlan(t, usualAgent, usualNode).Apply)
	agent, node := usualAgent, usualNode
	agent.DNSAddress, node.DNS = "127.0.0.1:8600", addresses("127.0.0.1:18600")
	if problem := redirect.Bypasses(t.Context(), agent); !strings.Contains(problem, "127.0.0.1:8600 is not redirected") {
		t.Errorf("the problem is %q", problem)
	}
	complete(t, newPlan(t, agent, node).Apply)
	if problem := redirect.Bypasses(t.Context(), agent); problem != "" {
		t.Error(problem)
	}
}

func TestAgentsAreIndependent(t *testing.T) {
	if !enter(t) {
		return
	}
	var plans []redirect.Plan
	for _, ip := range []string{"127.1.0.1", "127.1.0.2"} {
		serve(t, "agent", ip+":8500")
		serve(t, "node", ip+":18500")
		plans = append(plans, newPlan(t, options.ConsulAgent{HTTPAddress: ip + ":8500"}, redirect.Listeners{HTTP: addresses(ip + ":18500")}))
	}
	source := &net.Dialer{LocalAddr: &net.TCPAddr{IP: redirect.Source(netip.MustParseAddr("127.1.0.1")).AsSlice()}}
	for address, c := range map[string]*http.Client{"127.1.0.1:8500": newClient(source.DialContext), "127.1.0.2:8500": newClient(nil)} {
		_, err := send(t.Context(), c, http.MethodGet, "http://"+address)
		must(t, err)
	}
	if result := complete(t, plans[0].Apply); result.Closed > 0 {
		t.Error("the connection of the node, or one to the other agent, was closed")
	}
	if problem := redirect.Bypasses(t.Context(), options.ConsulAgent{HTTPAddress: "127.1.0.1:8500"}); problem != "" {
		t.Error(problem)
	}
	reaches(t, nil, "127.1.0.1:8500", "node")
	reaches(t, source.DialContext, "127.1.0.1:8500", "agent")
	reaches(t, nil, "127.1.0.2:8500", "agent")
	complete(t, plans[1].Apply)
	complete(t, plans[0].Undo)
	reaches(t, nil, "127.1.0.1:8500", "agent")
	reaches(t, nil, "127.1.0.2:8500", "node")
}

func TestOtherHosts(t *testing.T) {
	if !enter(t) {
		return
	}
	guest := addGuest(t)
	for _, tc := range []struct {
		name, configured, agent, node string
		refusal, guestReaches         string
	}{
		{"all addresses", "0.0.0.0:8500", "0.0.0.0:8500", "0.0.0.0:18500", "", "node"},
		{"two addresses", "0.0.0.0:8500", "127.0.0.1:8500 192.0.2.1:8500", "127.0.0.1:18500 192.0.2.1:18500", "", "node"},
		{"one address", "192.0.2.1:8500", "192.0.2.1:8500", "0.0.0.0:18500", "", "node"},
		{"loopback", "127.0.0.1:8500", "127.0.0.1:8500", "0.0.0.0:18500", "", "nobody"},
		{"loopback to another address", "127.0.0.1:8500", "127.0.0.1:8500", "192.0.2.1:18500", "", "nobody"},
		{"too wide", "0.0.0.0:8500", "127.0.0.1:8500", "0.0.0.0:18500", "would also open", "nobody"},
		{"too narrow", "127.0.0.1:8500", "0.0.0.0:8500", "0.0.0.0:18500", "also listens", "agent"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			for name, list := range map[string]string{"agent": tc.agent, "node": tc.node} {
				for address := range strings.FieldsSeq(list) {
					serve(t, name, address)
				}
			}
			agent := options.ConsulAgent{HTTPAddress: tc.configured}
			plan := newPlan(t, agent, redirect.Listeners{HTTP: addresses(strings.Fields(tc.node)...)})
			if tc.refusal != "" {
				if _, err := plan.Apply(t.Context(), patience); err == nil || !strings.Contains(err.Error(), tc.refusal) {
					t.Errorf("got %v, want %q", err, tc.refusal)
				}
				reaches(t, guest, "192.0.2.1:8500", tc.guestReaches)
				return
			}
			lasting := newClient(guest)
			defer lasting.CloseIdleConnections()
			write := func(want string) {
				t.Helper()
				if tc.guestReaches == "nobody" {
					return
				}
				if got, err := send(t.Context(), lasting, http.MethodPut, "http://192.0.2.1:8500"); got != want {
					t.Errorf("the guest wrote to %q (%v), want %q", got, err, want)
				}
			}
			write("agent")
			complete(t, plan.Apply)
			reaches(t, guest, "192.0.2.1:8500", tc.guestReaches)
			reaches(t, nil, agent.Dialable().HTTPAddress, "node")
			if tc.agent == "0.0.0.0:8500" {
				reaches(t, nil, "[::1]:8500", "node")
			}
			write("node")
			complete(t, plan.Undo)
			write("agent")
		})
	}
}
