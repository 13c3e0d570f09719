// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package live

import (
	"net"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// A server that is slow to respond, as on a busy machine, is not measured as distant. The kernel's own times on loopback are
// microseconds, whatever the load of processes.
func TestSlowProcessIsNotDistant(t *testing.T) {
	const busy = 60 * time.Millisecond // longer than the kernel would delay an acknowledgement
	var conns peernet.ConnSet
	network := conns.Network(peernet.TCP{})
	ln, err := network.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		if conn, err := ln.Accept(); err == nil {
			serve(conn, func(request) response { time.Sleep(busy); return response{} })
		}
	}()
	defer func() { conns.Close(); <-done }()
	var conn net.Conn
	if conn, err = network.Dial(t.Context(), ln.Addr().String()); err != nil {
		t.Fatal(err)
	}
	least := time.Hour
	for range 3 {
		_, took, err := exchange(conn, request{})
		if err != nil {
			t.Fatal(err)
		}
		least = min(least, took.network)
	}
	if least >= busy {
		t.Errorf("the round trip of %v includes the time in the process", least)
	}
}
