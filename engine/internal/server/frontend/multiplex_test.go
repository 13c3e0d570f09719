// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"context"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/routeattr"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/multiplex"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/fastpath"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/httpstream"
)

// A streamRig is a server and the one connection of a client node. The path of a request names its client.
type streamRig struct {
	peernet.Network
	t         testing.TB
	front     *Frontend
	transport *relay.Transport
}

// Listen implements peernet.Network.
func (*streamRig) Listen(address string) (net.Listener, error) {
	return peernet.NewListener(peernet.Addr(address)), nil
}

var protocols = []string{multiplex.Protocol, relay.HTTP2Protocol}

// withProtocols runs a test in virtual time for each protocol.
func withProtocols(t *testing.T, test func(t *testing.T, protocol string)) {
	for _, protocol := range protocols {
		t.Run(protocol, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, protocol) })
		})
	}
}

func newStreamRig(t testing.TB, protocol string, memory int64, handler http.HandlerFunc) *streamRig {
	rig := &streamRig{t: t}
	f := New(Options{Network: rig, Limits: admission.Limits{Memory: memory}.WithDefaults(), Logger: hclog.NewNullLogger()})
	if err := f.ListenPeers(); err != nil {
		t.Fatal(err)
	}
	identify := func(r *http.Request, _ bool) (budget.Client, bool) { return budget.Token(r.URL.Path), false }
	s := &http.Server{ReadTimeout: time.Second, WriteTimeout: time.Minute, IdleTimeout: time.Hour, ConnContext: peernet.ConnContext, ErrorLog: log.Default()}
	f.conns.Attach(s, true)
	upgrading := f.withStreams(s, f.admit.Handler(handler, func(string) routeattr.Set { return routeattr.Stream }, identify))
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if protocol == relay.HTTP2Protocol { // 0.6.0 sends and reads only the first offer
			r.Header.Set("Upgrade", r.Header.Get("Upgrade"))
		}
		upgrading.ServeHTTP(w, r)
	})
	ln := peernet.NewListener(f.mux.Addr())
	f.serve(fastpath.New(s, nil), ln)
	near, far := net.Pipe()
	ln.Offer(far, "web")
	dialed := false
	rig.front = f
	rig.transport = relay.NewTransport(t.Context(), func(context.Context, string) (net.Conn, error) {
		if dialed {
			return nil, errors.New("a second connection was dialed")
		}
		dialed = true
		return near, nil
	})
	t.Cleanup(func() {
		_ = near.Close()
		_ = f.Drain(context.Background())
		f.Close()
		if _, virtual := t.(*testing.T); !virtual { // a benchmark
			return
		}
		time.Sleep(time.Minute)
		if held := f.Budget().Held(budget.Node("web")); held != (budget.Cost{}) {
			t.Errorf("the closed connection holds %+v", held)
		}
	})
	return rig
}

func (rig *streamRig) send(method, path string, body io.Reader) *http.Response {
	rig.t.Helper()
	req, _ := http.NewRequestWithContext(rig.t.Context(), method, "http://a:1"+path, body)
	resp, err := rig.transport.RoundTrip(req)
	if err != nil {
		rig.t.Fatal(err)
	}
	return resp
}

func (rig *streamRig) held(path string) int64 {
	synctest.Wait()
	return rig.front.Budget().Held(budget.Token(path)).Bytes
}

// respondWithSize writes as many bytes as the query says, the last one separately.
func respondWithSize(w http.ResponseWriter, r *http.Request) {
	size, _ := strconv.Atoi(r.URL.RawQuery)
	w.Header().Set("Connection", "close")
	_, _ = w.Write(make([]byte, max(size-1, 0)))
	_, _ = w.Write([]byte{0})
}

// The streams hold more than the 4 MiB that net/http documents as the largest window of a connection. The test fails with
// its default window.
func TestUnreadStreamsBlockNoOther(t *testing.T) {
	withProtocols(t, func(t *testing.T, protocol string) {
		rig := newStreamRig(t, protocol, 0, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/unread" {
				_, _ = io.Copy(io.Discard, r.Body)
			}
			respondWithSize(w, r)
		})
		body := strings.Repeat("x", 200_000)
		for range 40 {
			defer rig.send(http.MethodPut, "/unread?200000", strings.NewReader(body)).Body.Close()
		}
		synctest.Wait()
		start := time.Now()
		n, err := io.Copy(io.Discard, rig.send(http.MethodPut, "/other?200000", strings.NewReader(body)).Body)
		if n != 200_000 || err != nil || time.Since(start) > 0 {
			t.Errorf("%d bytes after %v: %v", n, time.Since(start), err)
		}
	})
}

// Without the flush in httpstream.Handler, a response whose last bytes wait is not charged.
func TestUnreadStreamIsChargedUntilItsDeadline(t *testing.T) {
	for _, size := range []int{multiplex.Window + 1, 2 * multiplex.Window} {
		withProtocols(t, func(t *testing.T, protocol string) {
			rig := newStreamRig(t, protocol, 0, respondWithSize)
			resp := rig.send(http.MethodGet, "/unread?"+strconv.Itoa(size), nil)
			if held := rig.held("/unread"); held < int64(size) {
				t.Errorf("a response of %d bytes is charged with %d", size, held)
			}
			time.Sleep(time.Minute)
			held := rig.held("/unread")
			if _, err := io.Copy(io.Discard, resp.Body); err == nil || held != 0 {
				t.Errorf("after its deadline, it is charged with %d, and ends with %v", held, err)
			}
		})
	}
}

func TestEvictionResetsOneStream(t *testing.T) {
	withProtocols(t, func(t *testing.T, protocol string) {
		rig := newStreamRig(t, protocol, 8<<20, respondWithSize)
		heavy := rig.send(http.MethodGet, "/heavy?1500000", nil)
		light := rig.send(http.MethodGet, "/light?600000", nil)
		time.Sleep(2 * httpstream.ResetTimeout)
		if _, err := io.Copy(io.Discard, heavy.Body); err == nil {
			t.Error("the evicted response seems complete")
		}
		if n, err := io.Copy(io.Discard, light.Body); n != 600_000 || err != nil {
			t.Errorf("the other response has %d bytes: %v", n, err)
		}
	})
}

// A long restore relies on deadlines that pass without an effect.
func TestStreamDeadlines(t *testing.T) {
	withProtocols(t, func(t *testing.T, protocol string) {
		rig := newStreamRig(t, protocol, 0, func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodPut {
				return
			}
			time.Sleep(2 * time.Minute)
			conn := http.NewResponseController(w)
			_ = conn.SetReadDeadline(time.Now().Add(time.Second))
			_ = conn.SetWriteDeadline(time.Now().Add(time.Minute))
			if n, err := io.Copy(io.Discard, r.Body); n != 2*multiplex.Window || !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("%d bytes were read: %v", n, err)
			}
			_, _ = io.WriteString(w, "late")
		})
		body, sender := io.Pipe()
		go func() { _, _ = sender.Write(make([]byte, 2*multiplex.Window)) }()
		resp := rig.send(http.MethodPut, "/slow", body)
		defer resp.Body.Close()
		if text, err := io.ReadAll(resp.Body); string(text) != "late" || resp.ContentLength != 4 || err != nil {
			t.Errorf("%q of %d bytes: %v", text, resp.ContentLength, err)
		}
	})
}

// The test fails if the offer is served as a probe, which is how a server without streams responds.
func TestOfferWithoutRoomIsRefused(t *testing.T) {
	withProtocols(t, func(t *testing.T, protocol string) {
		rig := newStreamRig(t, protocol, 0, respondWithSize)
		conn := &admission.Conn{Controller: rig.front.admit}
		conn.Admit(&budget.Refusal{Limit: admission.MaxConns}, rig.front.admit.NewSpareConns(1))
		ctx := admission.WithConn(t.Context(), conn)
		offer := httptest.NewRequestWithContext(ctx, http.MethodGet, "/_status/ready", nil)
		offer.Header.Set("Upgrade", protocol)
		w := httptest.NewRecorder()
		rig.front.withStreams(new(http.Server), http.HandlerFunc(respondWithSize)).ServeHTTP(w, offer)
		if n := rig.front.Budget().Usage(0).Refusals; w.Code != http.StatusTooManyRequests || n != 1 {
			t.Errorf("status %d, and %d refusals were recorded", w.Code, n)
		}
	})
}

func TestProbeOfThePreviousRelease(t *testing.T) {
	withProtocols(t, func(t *testing.T, protocol string) {
		rig := newStreamRig(t, protocol, 0, func(w http.ResponseWriter, r *http.Request) { http.Error(w, r.Method, http.StatusServiceUnavailable) })
		resp := rig.send(http.MethodHead, "/_status/ready", nil)
		defer resp.Body.Close()
		if body, err := io.ReadAll(resp.Body); resp.StatusCode != http.StatusServiceUnavailable || len(body) > 0 || err != nil {
			t.Errorf("status %d and %q: %v", resp.StatusCode, body, err)
		}
	})
}

func TestUpgradeSelectsTheProtocol(t *testing.T) {
	withProtocols(t, func(t *testing.T, protocol string) {
		resp := newStreamRig(t, protocol, 0, respondWithSize).send(http.MethodGet, "/", nil)
		defer resp.Body.Close()
		if (resp.Proto == multiplex.Protocol) != (protocol == multiplex.Protocol) {
			t.Errorf("the response has the protocol %s", resp.Proto)
		}
	})
}

// BenchmarkStream measures both ends of a connection in memory. With -cpu 1, the time is their CPU time.
func BenchmarkStream(b *testing.B) {
	for _, size := range []string{"100", "500000"} {
		for _, protocol := range protocols {
			b.Run(size+"/"+protocol, func(b *testing.B) {
				rig := newStreamRig(b, protocol, 0, respondWithSize)
				b.ReportAllocs()
				for b.Loop() {
					resp := rig.send(http.MethodGet, "/v1/kv/k?"+size, nil)
					if _, err := io.Copy(io.Discard, resp.Body); err != nil {
						b.Fatal(err)
					}
					_ = resp.Body.Close()
				}
			})
		}
	}
}
