// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// freezing is a network whose server sends the given bytes and then nothing. Its kernel still accepts connections and data.
type freezing struct {
	Network
	sends []byte
}

func (f freezing) Dial(context.Context, string) (net.Conn, error) {
	near, far := net.Pipe()
	go func() { _, _ = io.Copy(io.Discard, far) }()
	if len(f.sends) > 0 {
		go func() { _, _ = far.Write(f.sends) }()
	}
	return near, nil
}

// TestExchangeWithFrozenServer checks that cancellation ends each round trip immediately, and that a deadline does not.
func TestExchangeWithFrozenServer(t *testing.T) {
	accepted := []byte{0, 0, 0}
	for _, c := range []struct {
		name              string
		sends             []byte
		cancelAt, timeout time.Duration
		want              error
		after             time.Duration
	}{
		{"canceled in the handshake", nil, time.Second, time.Hour, context.Canceled, time.Second},
		{"canceled after the handshake", accepted, time.Second, time.Hour, context.Canceled, time.Second},
		{"deadline in the handshake", nil, time.Hour, time.Second, os.ErrDeadlineExceeded, HandshakeTimeout},
		{"deadline after the handshake", accepted, time.Hour, time.Second, os.ErrDeadlineExceeded, HandshakeTimeout},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
				defer time.AfterFunc(c.cancelAt, cancel).Stop()
				m := &Mux{node: "a", network: freezing{sends: c.sends}}
				start := time.Now()
				err := m.Exchange(ctx, Peer{"b", "b"}, Route{KindHello, "default"}, "request", new(string))
				if took := time.Since(start); !errors.Is(err, c.want) || took != c.after {
					t.Errorf("Exchange returned %v after %v, want %v after %v", err, took, c.want, c.after)
				}
			})
		})
	}
}
