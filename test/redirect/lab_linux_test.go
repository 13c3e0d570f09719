// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build root

package redirect_test

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/redirect"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/sandbox"
)

// patience bounds everything that should happen.
const patience = 20 * time.Second

// enter reports whether the test runs in its sandbox. Otherwise it has run there.
func enter(t *testing.T) bool {
	t.Helper()
	if sandbox.Inside() {
		return true
	}
	_, nft := exec.LookPath("nft")
	_, ip := exec.LookPath("ip")
	if os.Geteuid() != 0 || cmp.Or(nft, ip) != nil {
		t.Skip("needs root, nft and ip")
	}
	t.Parallel()
	sandbox.Repeat(t)
	return false
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func run(t *testing.T, line string) string {
	t.Helper()
	words := strings.Fields(line)
	out, err := exec.CommandContext(t.Context(), words[0], words[1:]...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", line, err, out)
	}
	return string(out)
}

func addresses(list ...string) (all []netip.AddrPort) {
	for _, text := range list {
		all = append(all, netip.MustParseAddrPort(text))
	}
	return all
}

func newPlan(t *testing.T, agent options.ConsulAgent, node redirect.Listeners) redirect.Plan {
	t.Helper()
	plan, err := redirect.NewPlan(agent, node)
	must(t, err)
	return plan
}

// complete runs Apply or Undo, which must leave no connection behind.
func complete(t *testing.T, step func(context.Context, time.Duration) (redirect.Result, error)) redirect.Result {
	t.Helper()
	result, err := step(t.Context(), patience)
	if err != nil || len(result.Remaining) > 0 {
		t.Fatalf("%+v, %v", result, err)
	}
	return result
}

// A server responds with its name over HTTP. It first waits for the duration in ?wait.
type server struct {
	writes, waiting atomic.Int64
}

func serve(t *testing.T, name, address string) *server {
	t.Helper()
	l, err := net.Listen("tcp", address)
	must(t, err)
	s := new(server)
	web := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			s.writes.Add(1)
		}
		if r.URL.Query().Has("early") { // as when HTTP/2 acknowledges a body
			_ = http.NewResponseController(w).Flush()
		}
		if wait, err := time.ParseDuration(r.URL.Query().Get("wait")); err == nil {
			s.waiting.Add(1)
			defer s.waiting.Add(-1)
			select {
			case <-time.After(wait):
			case <-r.Context().Done():
			}
		}
		_, _ = io.WriteString(w, name)
	})}
	var serving sync.WaitGroup
	serving.Go(func() { _ = web.Serve(l) })
	t.Cleanup(func() {
		_ = web.Close()
		serving.Wait() // Close does not free the address if Serve has not started yet
	})
	return s
}

// serveUDP responds to each datagram with its name.
func serveUDP(t *testing.T, name, address string) {
	t.Helper()
	conn, err := net.ListenPacket("udp", address)
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	go func() {
		for {
			_, from, err := conn.ReadFrom(make([]byte, 16))
			if err != nil {
				return
			}
			_, _ = conn.WriteTo([]byte(name), from)
		}
	}()
}

// query returns who responds to a datagram.
func query(conn net.Conn) string {
	b := make([]byte, 16)
	_ = conn.SetDeadline(time.Now().Add(patience))
	_, _ = conn.Write(b[:1]) // the read reports a failure
	n, err := conn.Read(b)
	if err != nil {
		return err.Error()
	}
	return string(b[:n])
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// newClient returns a client with a pool of its own.
func newClient(dial dialFunc) *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: dial}}
}

func send(ctx context.Context, c *http.Client, method, url string) (string, error) {
	var body io.Reader
	if method == http.MethodPut {
		body = strings.NewReader("value")
	}
	request, err := http.NewRequestWithContext(ctx, method, url, body)
	if err != nil {
		return "", err
	}
	response, err := c.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	name, err := io.ReadAll(response.Body)
	return string(name), err
}

// reaches checks who responds to a new connection. "nobody" stands for a refusal.
func reaches(t *testing.T, dial dialFunc, address, want string) {
	t.Helper()
	c := newClient(dial)
	defer c.CloseIdleConnections()
	got, err := send(t.Context(), c, http.MethodGet, "http://"+address)
	if errors.Is(err, unix.ECONNREFUSED) {
		got = "nobody"
	}
	if got != want {
		t.Errorf("%s: got %q (%v), want %q", address, got, err, want)
	}
}

// addGuest connects a second namespace at 192.0.2.2 to this one at 192.0.2.1, and returns a dialer in it.
func addGuest(t *testing.T) dialFunc {
	t.Helper()
	for _, line := range []string{
		"ip netns add guest", "ip link add host0 type veth peer name guest0 netns guest",
		"ip address add 192.0.2.1/24 dev host0", "ip link set host0 up",
		"ip -n guest address add 192.0.2.2/24 dev guest0", "ip -n guest link set guest0 up",
	} {
		run(t, line)
	}
	guest, err := os.Open("/run/netns/guest")
	must(t, err)
	t.Cleanup(func() { _ = guest.Close() })
	return func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		done := make(chan struct{})
		go func() {
			defer close(done)
			runtime.LockOSThread() // the thread ends with the goroutine
			err = unix.Setns(int(guest.Fd()), unix.CLONE_NEWNET)
			if err == nil {
				conn, err = new(net.Dialer).DialContext(ctx, network, address)
			}
		}()
		<-done
		return conn, err
	}
}
