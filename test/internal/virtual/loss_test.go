// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package virtual

import (
	"context"
	"io"
	"net"
	"testing"
	"time"
)

// pair returns a network of the machines a and b, and a function that opens a connection between them.
func pair(t *testing.T) (*Network, func(Way) (dialed, accepted net.Conn, err error)) {
	ips := map[string]string{"a": "127.0.1.1", "b": "127.0.1.2"}
	f, listeners := NewNetwork(LocalHop, ips), map[string]net.Listener{}
	for name := range ips {
		l, err := f.Attach(name).Listen(bound("1"))
		if err != nil {
			t.Fatal(err)
		}
		listeners[name] = l
	}
	return f, func(w Way) (dialed, accepted net.Conn, err error) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if dialed, err = f.Attach(w.From).Dial(ctx, ips[w.To]+":1"); err == nil {
			accepted, err = listeners[w.To].Accept()
		}
		return dialed, accepted, err
	}
}

// arrives reports whether size bytes can be sent within a second.
func arrives(from, to net.Conn, size int) bool {
	_, _ = from.Write(make([]byte, size)) // the read shows a failure
	_ = to.SetReadDeadline(time.Now().Add(time.Second))
	_, err := io.ReadFull(to, make([]byte, size))
	return err == nil
}

func TestDropLarge(t *testing.T) {
	Test(t, func(t *testing.T) {
		f, connect := pair(t)
		end := f.DropLarge(1448, Way{"a", "b"})
		a, b, err := connect(Way{"a", "b"})
		if err != nil {
			t.Fatal(err)
		}
		if !arrives(a, b, 1448) || !arrives(b, a, 4000) {
			t.Error("a small packet, or one in the other direction, was lost")
		}
		if arrives(a, b, 1449) || arrives(a, b, 1) {
			t.Error("a large packet, or one that follows it, arrived")
		}
		end()
		_ = b.SetReadDeadline(time.Now().Add(time.Minute))
		ended := time.Now()
		if _, err := io.ReadFull(b, make([]byte, 1450)); err != nil || time.Since(ended) < minRetransmission {
			t.Errorf("got %v after %v, want the data with the next retransmission", err, time.Since(ended))
		}
	})
}

func TestFirewall(t *testing.T) {
	Test(t, func(t *testing.T) {
		f, connect := pair(t)
		a, b, err := connect(Way{"a", "b"})
		if err != nil {
			t.Fatal(err)
		}
		end := f.Firewall(Way{"a", "b"})
		if _, _, err := connect(Way{"a", "b"}); err == nil || arrives(a, b, 1) || arrives(b, a, 1) {
			t.Error("an inbound connection works")
		}
		if b, a, err := connect(Way{"b", "a"}); err != nil || !arrives(a, b, 1) || !arrives(b, a, 1) {
			t.Errorf("an outbound connection does not work: %v", err)
		}
		end()
		if !arrives(a, b, 1) {
			t.Error("the connection does not resume")
		}
	})
}
