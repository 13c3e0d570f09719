// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
)

// A dead process's handshake may finish after that of its successor, whether or not it was known.
func TestLateHandshakeOfDeadProcess(t *testing.T) {
	dead, live := process{Server: "b", ID: "1"}, process{Server: "b", ID: "2"}
	for _, known := range []bool{false, true} {
		var ps processes
		expect := func(p process, after moment, want error) {
			t.Helper()
			if _, err := ps.accept("default", p, after); !errors.Is(err, want) {
				t.Errorf("known %t, process %s: got %v, want %v", known, p.ID, err, want)
			}
		}
		if known {
			expect(dead, ps.now(), nil)
		}
		before := ps.now()
		expect(live, before, nil)
		expect(dead, before, errOvertaken)
		expect(live, before, nil)
	}
}

func TestRefusedMachineStaysOutWhileTheOtherResponds(t *testing.T) {
	var ps processes
	for _, p := range []process{{"b", "1", "old"}, {"b", "2", "new"}, {"b", "1", "old"}} {
		_, _ = ps.accept("default", p, ps.now())
	}
	for _, c := range []struct {
		process
		responds, refused bool
	}{
		{process{"b", "1", "old"}, false, true},
		{process{"b", "3", "old"}, true, true},
		{process{"b", "4", "old"}, false, false},
		{process{"b", "5", "new"}, true, false},
		{process{"b.7c1e90d2", "6", "old"}, true, false},
	} {
		if err := ps.screen("default", c.process, func(string, string) bool { return c.responds }); (err != nil) != c.refused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// TestTwoLiveProcesses uses a cluster without a lineage, and lets either end dial.
func TestTwoLiveProcesses(t *testing.T) {
	for _, observerDials := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			n := &mesh{listeners: map[string]*Listener{}, open: map[[2]string][]net.Conn{}}
			route, exited := Route{KindRaft, "default"}, make(chan string, 4)
			start := func(node, address, peer string) *Mux {
				m := NewMux(Options{
					Node: node, Address: address, Servers: []contract.Server{{Name: peer}}, Network: meshPort{n, address},
					Logger: hclog.NewNullLogger(), OnCopy: func(error) { exited <- address },
				})
				if err := m.Listen(address); err != nil {
					t.Fatal(err)
				}
				m.Handle(route, node, func(net.Conn, string) {})
				m.Serve()
				t.Cleanup(m.Close)
				return m
			}
			observer, first, second := start("a", "a", "b"), start("b", "first", "a"), start("b", "second", "a")
			connect := func(m *Mux) (net.Conn, error) {
				defer synctest.Wait()
				if observerDials {
					return observer.Dial(t.Context(), Peer{"b", m.address}, route)
				}
				return m.Dial(t.Context(), Peer{"a", "a"}, route)
			}
			began := time.Now()
			old, err := connect(first)
			_, restartErr := connect(second)
			if err != nil || restartErr != nil || len(observer.Duplicates()) > 0 || time.Since(began) > 0 {
				t.Fatalf("a restart: %v, %v, %v after %v", err, restartErr, observer.Duplicates(), time.Since(began))
			}
			_, _ = io.ReadAll(old) // deadlocks unless the connection is closed
			_, _ = connect(first)
			if _, err := connect(first); err == nil || <-exited != "first" {
				t.Errorf("the replaced process: %v", err)
			}
			if _, err := connect(second); err != nil {
				t.Error(err)
			}
			if found := observer.Duplicates(); len(found) != 1 || !found[0].Failing {
				t.Errorf("the status has %v", found)
			}
		})
	}
}

func TestCopyWithFixedAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &mesh{listeners: map[string]*Listener{}, open: map[[2]string][]net.Conn{}}
		route, served := Route{KindRaft, "default"}, make(chan string, 16)
		exited := make(chan string, 16)
		start := func(node, address, peer string) *Mux {
			m := NewMux(Options{
				Node: node, Address: node, Servers: []contract.Server{{Name: peer, Address: peer}}, Network: meshPort{n, address},
				Logger: hclog.NewNullLogger(), OnCopy: func(error) { exited <- address },
			})
			if err := m.Listen(address); err != nil {
				t.Fatal(err)
			}
			m.FixAddresses()
			m.WatchPaths()
			m.Handle(route, node, func(_ net.Conn, from string) {
				switch address {
				case "a":
					served <- from
				case "elsewhere":
					t.Error("the copy serves a connection")
				}
			})
			m.Serve()
			t.Cleanup(m.Close)
			return m
		}
		accepted := func(m *Mux) bool {
			before := len(served)
			_, _ = m.Dial(t.Context(), Peer{"a", "a"}, route)
			synctest.Wait()
			return len(served) > before
		}
		observer := start("a", "a", "b")
		original, copied := start("b", "b", "a"), start("b", "elsewhere", "a")
		if !accepted(original) || accepted(copied) || !accepted(original) {
			t.Fatal("the copy has displaced the original")
		}
		if accepted(copied) || <-exited != "elsewhere" || len(observer.Duplicates()) != 1 {
			t.Fatal("the copy is not stopped and reported")
		}
		time.Sleep(suspectAfter) // for the first ping
		start("b", "elsewhere", "a")
		if _, err := observer.Dial(t.Context(), Peer{"b", "elsewhere"}, route); err != nil || !accepted(original) {
			t.Fatalf("the address that the copy announces has displaced the original: %v", err)
		}
		start("b", "elsewhere", "a")
		if _, err := observer.dial(t.Context(), observer.connectorFor(Peer{}, route), Peer{"b", "elsewhere"}, route); err == nil {
			t.Fatal("a call to the copy has accepted it")
		}
		original.Pause()
		_ = accepted(start("b", "elsewhere", "a"))
		synctest.Sleep(callBackTimeout)
		original.Serve()
		if !accepted(original) {
			t.Fatal("one failed call has displaced the original, which responds to pings")
		}
		if !accepted(start("b", "b", "a")) {
			t.Error("a new process at the configured address has to wait")
		}
		for len(exited) > 0 {
			if address := <-exited; address != "elsewhere" {
				t.Errorf("%s has exited", address)
			}
		}
	})
}
