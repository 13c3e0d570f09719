// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// lan connects pools in virtual time. Servers a and b are the seeds.
type lan struct {
	t     *testing.T
	dir   string
	key   []byte
	pools sync.Map    // by address
	lossy atomic.Bool // packets are lost, streams are not
	// nextDial delays the next connection that is opened.
	nextDial atomic.Int64
	// closed has the addresses at which a firewall drops connections, and callbacks counts the requests for one.
	closed    sync.Map
	callbacks atomic.Int32
	// dialErrors has the errors of new connections, by address.
	dialErrors sync.Map

	hasUDP     func(name string) bool // nil if no node has a socket
	sockets    sync.Map               // by address
	firewall   atomic.Bool            // datagrams are lost
	distrust   atomic.Bool            // past handshakes no longer hold
	handshakes atomic.Int32           // of packet connections

	secured bool     // the nodes have Config.Trust
	revoked sync.Map // has the names of the nodes that servers refuse
}

func onLAN(t *testing.T, test func(*testing.T, *lan)) {
	synctest.Test(t, func(t *testing.T) {
		l := &lan{t: t, dir: t.TempDir()}
		t.Cleanup(func() { time.Sleep(time.Minute) }) // serf does not wait for its goroutines
		test(t, l)
	})
}

func addressOf(name string) string { return fmt.Sprintf("127.0.0.%d:8300", name[0]) }

func (l *lan) start(name, role string) *Pool {
	return l.startWithSeeds(name, role, Seed{"a", addressOf("a")}, Seed{"b", addressOf("b")})
}

func (l *lan) startWithSeeds(name, role string, seeds ...Seed) *Pool {
	p := Start(Config{
		Node: name, Address: addressOf(name), Tags: map[string]string{"role": role}, Dir: l.dir + "/" + name, Key: l.key,
		Socket: l.listen(name), Trust: l.trust(name, role),
		Recheck: func(_ net.Conn, node string) func() bool {
			return func() bool { return !l.distrust.Load() && !l.isRevoked(node, "") }
		},
		Seeds: func(context.Context) []Seed { return seeds },
		Dial: func(ctx context.Context, _, address string) (net.Conn, error) {
			time.Sleep(time.Duration(l.nextDial.Swap(0)))
			if _, closed := l.closed.Load(address); closed {
				<-ctx.Done()
				return nil, &net.OpError{Op: "dial", Err: ctx.Err()}
			}
			if err, fails := l.dialErrors.Load(address); fails {
				return nil, err.(error)
			}
			to, ok := l.pools.Load(address)
			if !ok {
				return nil, errors.New("connection refused")
			}
			near, far := net.Pipe()
			to.(*Pool).Take(far, name)
			return &lanConn{Conn: near, lan: l}, nil
		},
	})
	l.pools.Store(addressOf(name), p)
	l.t.Cleanup(p.Close)
	synctest.Wait()
	return p
}

type lanConn struct {
	net.Conn
	lan  *lan
	kind byte
}

// Write implements net.Conn.
func (c *lanConn) Write(b []byte) (int, error) {
	if c.kind == 0 {
		c.kind = b[0]
		if c.kind == forPackets {
			c.lan.handshakes.Add(1)
		}
		if c.kind == forCallback {
			c.lan.callbacks.Add(1)
		}
	} else if c.kind == forPackets && c.lan.lossy.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func expectMembers(t *testing.T, p *Pool, after time.Duration, want string) {
	t.Helper()
	time.Sleep(after)
	var got []string
	for _, m := range p.Members() {
		got = append(got, m.Name+":"+m.Status.String())
	}
	if got := strings.Join(got, " "); got != want {
		t.Fatalf("got %s, want %s", got, want)
	}
}

func TestRestartedServersFindClients(t *testing.T) {
	onLAN(t, func(t *testing.T, l *lan) {
		a, b := l.start("a", "consul"), l.start("b", "consul")
		l.start("x", "node")
		for range 3 {
			expectMembers(t, a, 70*time.Second, "a:alive b:alive x:alive")
			a.Close()
			b.Close()
			x, _ := l.pools.LoadAndDelete(addressOf("x")) // the servers find each other first
			a, b = l.start("a", "consul"), l.start("b", "consul")
			l.pools.Store(addressOf("x"), x)
			expectMembers(t, a, 2*time.Second, "a:alive b:alive x:alive")
		}
	})
}

func TestLeaveSurvivesLostBroadcast(t *testing.T) {
	onLAN(t, func(t *testing.T, l *lan) {
		a, x := l.start("a", "consul"), l.start("x", "node")
		expectMembers(t, a, time.Minute, "a:alive x:alive")
		l.lossy.Store(true)
		if err := x.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		x.Close()
		expectMembers(t, a, 20*time.Second, "a:alive x:left")
	})
}

func TestLeaveDuringJoin(t *testing.T) {
	for delay := 10 * time.Millisecond; delay < 2*time.Second; delay *= 2 {
		onLAN(t, func(t *testing.T, l *lan) {
			a, x := l.start("a", "consul"), l.start("x", "node")
			expectMembers(t, a, 5*time.Second, "a:alive x:alive")
			l.nextDial.Store(int64(delay))
			var joining sync.WaitGroup
			joining.Go(func() {
				if _, err := x.Join([]Seed{{"a", addressOf("a")}}); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
			if err := x.Leave(t.Context()); err != nil {
				t.Fatal(err)
			}
			joining.Wait()
			x.Close()
			expectMembers(t, a, 20*time.Second, "a:alive x:left")
		})
	}
}

func TestPrune(t *testing.T) {
	onLAN(t, func(t *testing.T, l *lan) {
		a, x := l.start("a", "consul"), l.start("x", "node")
		l.start("y", "node")
		expectMembers(t, a, time.Minute, "a:alive x:alive y:alive")
		x.Close()
		expectMembers(t, a, time.Minute, "a:alive x:failed y:alive")
		if err := errors.Join(a.ForceLeave("x", true), a.ForceLeave("y", true)); err != nil {
			t.Fatal(err)
		}
		expectMembers(t, a, 10*time.Second, "a:alive y:alive")
		if !a.Reaped("x") || a.Reaped("y") {
			t.Errorf("reaped: failed node %v, live node %v", a.Reaped("x"), a.Reaped("y"))
		}
	})
}

// A node that is pruned before its failure is detected stays erased, unless it returns.
func TestPruneBeforeFailureIsDetected(t *testing.T) {
	for _, secured := range []bool{false, true} {
		onLAN(t, func(t *testing.T, l *lan) {
			l.secured = secured
			a, x, y := l.start("a", "consul"), l.start("x", "node"), l.start("y", "node")
			pruneX := func() {
				x.Close()
				l.pools.Delete(addressOf("x"))
				if err := a.ForceLeave("x", true); err != nil {
					t.Fatal(err)
				}
			}
			expectMembers(t, a, time.Minute, "a:alive x:alive y:alive")
			pruneX()
			x = l.start("x", "node")
			expectMembers(t, a, time.Minute, "a:alive x:alive y:alive")
			expectMembers(t, y, 0, "a:alive x:alive y:alive")
			pruneX()
			expectMembers(t, a, time.Minute, "a:alive y:alive")
			expectMembers(t, y, 0, "a:alive y:alive")
		})
	}
}

// Late copies of a prune erase a node that has returned. The node cannot refute them if it receives none.
func TestLatePrune(t *testing.T) {
	for _, copies := range []int{1, 2} {
		onLAN(t, func(t *testing.T, l *lan) {
			a, x := l.start("a", "consul"), l.start("x", "node")
			expectMembers(t, a, 2*time.Minute, "a:alive x:alive")
			for range copies {
				if err := a.serf.Load().RemoveFailedNodePrune("x"); err != nil { // no member remains to broadcast to
					t.Fatal(err)
				}
			}
			expectMembers(t, a, 500*time.Millisecond, "a:alive")
			expectMembers(t, a, 3*time.Second, "a:alive x:alive")
			if a.Reaped("x") {
				t.Error("the restored member counts as reaped")
			}
			x.Close()
			expectMembers(t, a, time.Minute, "a:alive x:failed")
		})
	}
}

func TestChanged(t *testing.T) {
	onLAN(t, func(t *testing.T, l *lan) {
		a := l.start("a", "consul")
		time.Sleep(10 * time.Second)
		members, changed := a.Members(), a.Changed()
		time.Sleep(10 * time.Second)
		if a.Changed() != changed || &a.Members()[0] != &members[0] {
			t.Error("an idle pool has published a new view")
		}
		l.start("c", "node")
		<-changed
		if len(a.Members()) != 2 {
			t.Errorf("after the change, the members are %v", a.Members())
		}
	})
}

func TestRefreshIntervals(t *testing.T) {
	for members, want := range map[int][2]time.Duration{1: {time.Second, 0}, 499: {time.Second, 0}, 10_000: {21 * time.Second, 200 * time.Millisecond}} {
		if poll, gap := refreshIntervals(members, time.Second); poll != want[0] || gap != want[1] {
			t.Errorf("%d members: %v and %v, want %v", members, poll, gap, want)
		}
	}
}
