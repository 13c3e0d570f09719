// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/sockerr"
)

// expectUnreachable checks the names that some pools report together.
func expectUnreachable(t *testing.T, want []string, pools ...*Pool) {
	t.Helper()
	var got []string
	for _, p := range pools {
		for _, s := range p.Unreachable() {
			got = append(got, s.Name)
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("at %s the unreachable nodes are %v, want %v", time.Now().Format(time.TimeOnly), got, want)
	}
}

// TestUnreachableNode fails without checkReachability.
func TestUnreachableNode(t *testing.T) {
	for _, role := range []string{"node", "consul"} {
		for end, resolve := range map[string]func(*lan, *Pool){
			"the port is opened": func(l *lan, _ *Pool) { l.closed.Clear() },
			"the node stops":     func(_ *lan, x *Pool) { x.Close() },
		} {
			t.Run(role+"/"+end, func(t *testing.T) {
				onLAN(t, func(t *testing.T, l *lan) {
					l.closed.Store(addressOf("x"), true)
					a, b := l.start("a", "consul"), l.start("b", "consul")
					x, y := l.start("x", role), l.start("y", "node")
					time.Sleep(15 * time.Second)
					for range 120 { // the node flaps, but the finding must not
						expectUnreachable(t, []string{"x"}, x)
						expectUnreachable(t, []string{"x"}, a, b)
						expectUnreachable(t, nil, y)
						time.Sleep(time.Second)
					}
					resolve(l, x)
					time.Sleep(50 * time.Second)
					expectUnreachable(t, nil, a, b, x, y)
				})
			})
		}
	}
}

// Earlier connections still deliver packets, as behind a stateful firewall. The test fails if a refutation does not clear
// transport.accepted.
func TestPortIsClosedLater(t *testing.T) {
	onLAN(t, func(t *testing.T, l *lan) {
		a, x := l.start("a", "consul"), l.start("x", "node")
		expectMembers(t, a, time.Minute, "a:alive x:alive")
		l.closed.Store(addressOf("x"), true)
		l.lossy.Store(true)
		time.Sleep(3 * time.Second)
		l.lossy.Store(false)
		time.Sleep(30 * time.Second)
		expectUnreachable(t, []string{"x", "x"}, a, x)
	})
}

// TestOnlyABlockedPortIsReported fails if serveCallback counts every error.
func TestOnlyABlockedPortIsReported(t *testing.T) {
	dial := func(err error) error { return &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", err)} }
	for name, tc := range map[string]struct {
		err  error
		want []string
	}{
		"refused":               {dial(sockerr.Refused), []string{"x"}},
		"rejected":              {dial(sockerr.HostUnreachable), []string{"x"}},
		"no descriptors":        {dial(syscall.EMFILE), nil},
		"no local port":         {dial(sockerr.AddrNotAvailable), nil},
		"a refused certificate": {&net.OpError{Op: "remote error", Err: errors.New("tls: bad certificate")}, nil},
		"slow TLS":              {fmt.Errorf("TLS: %w", context.DeadlineExceeded), nil},
		"a slow handshake":      {&net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			onLAN(t, func(t *testing.T, l *lan) {
				l.dialErrors.Store(addressOf("x"), tc.err)
				a, x := l.start("a", "consul"), l.start("x", "node")
				time.Sleep(25 * time.Second)
				expectUnreachable(t, tc.want, a)
				expectUnreachable(t, tc.want, x)
			})
		})
	}
}

// TestNoCallbacksInAHealthyPool fails if checkReachability ignores what the transport has received.
func TestNoCallbacksInAHealthyPool(t *testing.T) {
	onLAN(t, func(t *testing.T, l *lan) {
		a, x, y := l.start("a", "consul"), l.start("x", "node"), l.start("y", "node")
		time.Sleep(time.Minute)
		y.Close()
		l.pools.Delete(addressOf("y"))
		expectMembers(t, a, time.Minute, "a:alive x:alive y:failed")
		expectUnreachable(t, nil, a, x)
		if n := l.callbacks.Load(); n > 0 {
			t.Errorf("the nodes requested %d callbacks", n)
		}
	})
}

// TestCallbackOnlyToTheCaller fails if serveCallback does not compare the address with gossip's.
func TestCallbackOnlyToTheCaller(t *testing.T) {
	onLAN(t, func(t *testing.T, l *lan) {
		a, x := l.start("a", "consul"), l.start("x", "node")
		expectMembers(t, a, 5*time.Second, "a:alive x:alive")
		server := Seed{"a", addressOf("a")}
		if reached, err := requestCallback(x.transport.Load(), server, addressOf("x")); !reached || err != nil {
			t.Errorf("at its own address: %v, %v", reached, err)
		}
		if reached, err := requestCallback(x.transport.Load(), server, addressOf("z")); err == nil {
			t.Errorf("at another address: %v, want no response", reached)
		}
		expectUnreachable(t, nil, a)
	})
}
