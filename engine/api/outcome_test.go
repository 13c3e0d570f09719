// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// A repeatable write whose connection breaks on every node may have been applied.
func TestRepeatableWriteHasUnknownOutcome(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer s.Close()
	c, err := New(Config{Addresses: []string{s.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.ForceLeave(t.Context(), "a", false); !errors.Is(err, ErrOutcomeUnknown) || errors.Is(err, ErrNotReached) {
		t.Errorf("got %v, want an unknown outcome", err)
	}
}

// A write that is canceled has an unknown outcome only if it had a connection.
func TestCanceledWrite(t *testing.T) {
	for _, connects := range []bool{false, true} {
		ctx, cancel := context.WithCancel(t.Context())
		c, err := New(Config{Addresses: []string{"127.0.0.1:8500"}, DialContext: func(context.Context, string, string) (net.Conn, error) {
			if !connects {
				cancel()
				<-t.Context().Done()
				return nil, net.ErrClosed
			}
			near, far := net.Pipe()
			go func() {
				_, _ = far.Read(make([]byte, 1))
				cancel()
				_, _ = io.Copy(io.Discard, far) // until the transport closes the connection
			}()
			return near, nil
		}})
		if err != nil {
			t.Fatal(err)
		}
		err = c.Put(ctx, "k", nil, Write{})
		cancel()
		if !errors.Is(err, context.Canceled) || errors.Is(err, ErrOutcomeUnknown) != connects {
			t.Errorf("connected = %t: got %v", connects, err)
		}
	}
}

// A read whose response is truncated is retried on the next node.
func TestTruncatedReadIsRetried(t *testing.T) {
	var requests atomic.Int32
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) == 1 {
			w.Header().Set("Content-Length", "100")
		}
		_, _ = io.WriteString(w, "v")
	}))
	defer s.Close()
	c, err := New(Config{Addresses: []string{s.URL, s.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if v, err := c.GetValue(t.Context(), "k", Read{}); err != nil || string(v) != "v" {
		t.Errorf("got %q, %v", v, err)
	}
}

// A failed write returns even if nothing reads, as when the transport sends CONNECT to a proxy.
func TestFailedWriteWithoutReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		_ = far.Close()
		c := &tlsConn{Conn: tls.Client(near, &tls.Config{ServerName: "proxy", MinVersion: tls.VersionTLS12}), firstRead: make(chan struct{})}
		if _, err := c.Write([]byte("CONNECT")); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("got %v", err)
		}
	})
}
