// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package portlimit

import (
	"net"
	"testing"
	"time"
)

// Otherwise each poolful of silent connections in the backlog would delay those behind it by silentAfter.
func TestAgeIncludesTheBacklog(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	far, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	time.Sleep(silentAfter) // the kernel's clock is not virtual
	accepted := time.Now()
	near, err := New(Options{Max: 1}).Listen(ln).Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer near.Close()
	if arrived := near.(*Conn).arrived; !arrived.Before(accepted) {
		t.Errorf("the connection counts from %v after the call of Accept", arrived.Sub(accepted))
	}
}
