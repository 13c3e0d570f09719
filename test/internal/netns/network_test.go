// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build root

package netns

import (
	"context"
	"errors"
	"net"
	"os"
	"testing"
	"time"
)

func TestNetwork(t *testing.T) {
	n, err := New(3)
	if errors.Is(err, os.ErrPermission) || errors.Is(err, os.ErrNotExist) {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	a, b, c := n.Hosts[0], n.Hosts[1], n.Hosts[2]
	var l net.Listener
	if err := a.Do(func() (err error) { l, err = net.Listen("tcp", a.Addr.String()+":80"); return err }); err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	expect := func(when string, from *Host, limit time.Duration, connects bool) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		conn, err := from.DialContext(ctx, "tcp", l.Addr().String())
		if err == nil {
			_ = conn.Close()
		}
		if connects != (err == nil) {
			t.Errorf("%s: connecting from %s: %v", when, from.Addr, err)
		}
	}
	first, second := n.Drop(a, b, 1), n.Drop(a, b, 1)
	first()
	expect("with one of two cuts left", b, 100*time.Millisecond, false)
	expect("beside the cut", c, time.Minute, true)
	second()
	expect("after the cuts", b, time.Minute, true)

	open := n.Admit(a, []uint16{81}, []uint16{80})
	expect("with other ports admitted", b, 100*time.Millisecond, false)
	open()
	n.Admit(a, []uint16{80}, nil)
	n.Admit(b, nil, nil)
	expect("with the port admitted, from a host that admits none", b, time.Minute, true)
	plug := n.Unplug(b)
	expect("while unplugged", b, 100*time.Millisecond, false)
	plug()
	n.SetDelay(time.Millisecond)
	expect("with a delay", b, time.Minute, true)

	restore := n.Firewall(b, a, 80)
	n.Firewall(a, c, 80)
	n.DropLarge(c, a, 1500)
	expect("with the port blocked", b, 100*time.Millisecond, false)
	expect("with the other direction blocked, and large packets dropped", c, time.Minute, true)
	restore()
	n.DropLarge(b, a, 20)
	expect("with a limit below the size of a SYN", b, 100*time.Millisecond, false)
}
