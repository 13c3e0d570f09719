// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// serveHTTP serves HTTP on a Unix socket, like an agent.
func serveHTTP(t *testing.T) (socket string) {
	t.Helper()
	dir, err := os.MkdirTemp("", "sock") //nolint:usetesting // t.TempDir may be too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	socket = filepath.Join(dir, "agent.sock")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	serve(t, l)
	return socket
}

func serve(t *testing.T, l net.Listener) {
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		_, _ = w.Write([]byte(r.URL.Path + " " + string(b)))
	})}
	done := make(chan struct{}) // closed by the server's goroutine
	go func() { _ = server.Serve(l); close(done) }()
	t.Cleanup(func() { _ = server.Close(); <-done })
}

func post(t *testing.T, dial func(context.Context) (net.Conn, error), keep bool) string {
	t.Helper()
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) }, DisableKeepAlives: !keep}
	defer transport.CloseIdleConnections()
	client := &http.Client{Transport: transport}
	var text string
	for range 3 {
		req, err := http.NewRequestWithContext(within(t), http.MethodPost, "http://agent/v1/spec", strings.NewReader(strings.Repeat("x", 100_000)))
		if err != nil {
			t.Fatal(err)
		}
		resp, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		b, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if err != nil {
			t.Fatal(err)
		}
		text = string(b)
	}
	return text
}

var posted = "/v1/spec " + strings.Repeat("x", 100_000)

func TestDialUnix(t *testing.T) {
	s := startServer(t, serverOptions{})
	h := newHost(t, s.config())
	socket := serveHTTP(t)
	for _, keep := range []bool{false, true} {
		if got := post(t, func(ctx context.Context) (net.Conn, error) { return h.DialUnix(ctx, socket) }, keep); got != posted {
			t.Errorf("got %d bytes", len(got))
		}
	}
	_, err := h.DialUnix(t.Context(), socket+"x")
	wantError(t, err, ErrNoSocket, "agent runs")
	_, err = h.DialUnix(t.Context(), "relative")
	wantError(t, err, ErrConfig)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = h.DialUnix(ctx, socket)
	wantError(t, err, context.Canceled)
}

func TestDialContext(t *testing.T) {
	s := startServer(t, serverOptions{})
	h := newHost(t, s.config())
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	serve(t, l)
	address := l.Addr().String()
	if got := post(t, func(ctx context.Context) (net.Conn, error) { return h.DialContext(ctx, "tcp", address) }, true); got != posted {
		t.Errorf("got %d bytes", len(got))
	}
	_, err = h.DialContext(t.Context(), "udp", address)
	if err == nil {
		t.Error("dialling UDP succeeded")
	}
}

func TestForwardingOnANewConnection(t *testing.T) {
	s := startServer(t, serverOptions{})
	r := startRelay(t, s.Port)
	cfg := through(r, s.config())
	cfg.Repeats = 1
	h := newHost(t, cfg)
	if err := h.Connect(t.Context()); err != nil {
		t.Fatal(err)
	}
	r.Cut()
	socket := serveHTTP(t)
	if got := post(t, func(ctx context.Context) (net.Conn, error) { return h.DialUnix(ctx, socket) }, false); got != posted {
		t.Errorf("got %d bytes", len(got))
	}
}

// If sshd does not forward the socket, the bridge opens it through sudo.
func TestBridge(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	off := []string{"AllowStreamLocalForwarding no"}
	sudo := stubs(t, map[string]string{"id": notRoot, "sudo": `shift 2; exec "$@"`})
	s := startServer(t, serverOptions{Path: sudo, Lines: off})
	cfg := s.config()
	cfg.Bridge = func(socket string) []string { return []string{self, bridgeArgument, socket} }
	h := newHost(t, cfg)
	socket := serveHTTP(t)
	for _, keep := range []bool{false, true} {
		// The requests outnumber the sessions, so each connection must release its slot.
		for range maxSessions {
			if got := post(t, func(ctx context.Context) (net.Conn, error) { return h.DialUnix(ctx, socket) }, keep); got != posted {
				t.Errorf("got %d bytes", len(got))
			}
		}
	}
	_, err = h.DialUnix(t.Context(), socket+"x")
	wantError(t, err, ErrNoSocket)

	t.Run("no program", func(t *testing.T) {
		cfg := cfg
		cfg.Bridge = func(string) []string { return []string{"/does/not/exist"} }
		h := newHost(t, cfg)
		conn, err := h.DialUnix(t.Context(), socket)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Read(make([]byte, 1)); err == nil {
			t.Error("read succeeded without a bridge command")
		}
		_ = conn.Close()
	})
	t.Run("no bridge", func(t *testing.T) {
		cfg := cfg
		cfg.Bridge = nil
		_, err := newHost(t, cfg).DialUnix(t.Context(), socket)
		wantError(t, err, ErrRefused, "AllowStreamLocalForwarding")
	})
	t.Run("no sudo", func(t *testing.T) {
		s := startServer(t, serverOptions{Lines: off, Path: stubs(t, map[string]string{"id": notRoot, "sudo": "echo a password is required >&2; exit 1"})})
		cfg := s.config()
		cfg.Bridge = h.cfg.Bridge
		_, err := newHost(t, cfg).DialUnix(t.Context(), socket)
		wantError(t, err, ErrSudoRefused)
	})
}

// hostWithOneSession returns a host that allows one session, and whose bridge exits a second after it was closed.
func hostWithOneSession(t *testing.T) (*Host, *server) {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	sudo := stubs(t, map[string]string{"id": notRoot, "sudo": `shift 2; exec "$@"`})
	s := startServer(t, serverOptions{Path: sudo, Lines: []string{"AllowStreamLocalForwarding no", "MaxSessions 1"}})
	cfg := s.config()
	cfg.Bridge = func(socket string) []string {
		return []string{"sh", "-c", `"$@"; sleep 1`, "sh", self, bridgeArgument, socket}
	}
	return newHost(t, cfg), s
}

// sshd counts the session of a closed bridge until its process has exited. Later bridges and commands wait for that.
func TestBridgeThatExitsSlowly(t *testing.T) {
	h, _ := hostWithOneSession(t)
	socket := serveHTTP(t)
	dial := func(ctx context.Context) (net.Conn, error) { return h.DialUnix(ctx, socket) }
	if got := post(t, dial, false); got != posted {
		t.Errorf("got %d bytes", len(got))
	}
	output(t, h, "true")
}

// A caller that stops waiting for a session learns that the server has refused it.
func TestCanceledWaitForASession(t *testing.T) {
	for name, needSession := range map[string]func(ctx context.Context, h *Host, socket string) error{
		"command": func(ctx context.Context, h *Host, _ string) error {
			_, err := h.Run(ctx, Command{Args: []string{"true"}})
			return err
		},
		"bridge": func(ctx context.Context, h *Host, socket string) error {
			_, err := h.DialUnix(ctx, socket)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			h, s := hostWithOneSession(t)
			socket := serveHTTP(t)
			occupant, err := h.DialUnix(within(t), socket)
			if err != nil {
				t.Fatal(err)
			}
			refusals := func() int { return strings.Count(s.Log(), "no more sessions") }
			before := refusals()

			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			result := make(chan error, 1)
			go func() { result <- needSession(ctx, h, socket) }()
			// The second attempt shows that the first refusal has arrived.
			wait.Within(t, time.Minute, "sshd refuses twice", func() bool { return refusals() >= before+2 })
			cancel()
			err = <-result
			wantError(t, err, ErrRefused, "MaxSessions")
			wantError(t, err, context.Canceled)

			_ = occupant.Close()
			output(t, h, "true") // waits until the bridge has exited
		})
	}
}
