// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/multiplex"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// A transportRig is a relay with a Transport, and a server that has every address. That responds with the name of the protocol,
// and never to the path /wait.
type transportRig struct {
	t         *testing.T
	relay     *Relay
	offers    atomic.Int32 // the status of the response to an offer
	handshake atomic.Int64 // a time.Duration
	dials     atomic.Int32
	status    atomic.Pointer[http.HandlerFunc] // serves StatusPath, unless it is nil
	paused    atomic.Bool                      // nothing arrives from a:1
}

type pausableConn struct {
	net.Conn
	rig *transportRig
}

// Read implements net.Conn.
func (c pausableConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.rig.paused.Load() {
		<-c.rig.t.Context().Done()
	}
	return n, err
}

func withTransport(t *testing.T, offers int32, test func(*testing.T, *transportRig)) {
	synctest.Test(t, func(t *testing.T) {
		rig := &transportRig{t: t}
		rig.offers.Store(offers)
		plain := peernet.NewListener(peernet.Addr("a:1"))
		upgraded := peernet.NewListener(peernet.Addr("a:1"))
		handler := rig.handler(upgraded)
		t.Cleanup(func() { time.Sleep(time.Hour) }) // for handshakes in progress
		plainServer := &http.Server{Handler: handler}
		streamServer := multiplex.NewServer(multiplex.ServerConfig{
			Handler: handler, ConnContext: peernet.ConnContext, IdleTimeout: time.Minute, ErrorLog: log.Default(),
		})
		go func() { _ = plainServer.Serve(plain) }()
		go func() { _ = streamServer.Serve(upgraded) }()
		t.Cleanup(func() {
			_ = plainServer.Close()
			_ = streamServer.Close()
		})
		transport := NewTransport(t.Context(), func(_ context.Context, address string) (net.Conn, error) {
			rig.dials.Add(1)
			time.Sleep(time.Duration(rig.handshake.Load()))
			near, far := net.Pipe()
			plain.Offer(far, "web")
			if address == "a:1" {
				return pausableConn{near, rig}, nil
			}
			return near, nil
		})
		rig.relay = &Relay{
			Context: t.Context(), Servers: func() []string { return []string{"a:1"} }, Window: 7 * time.Second,
			Transport: transport, Conns: transport, Traits: traitsOf, Logger: hclog.NewNullLogger(),
		}
		if !rig.relay.Ready(t.Context()) {
			t.Fatal("the server is not ready")
		}
		test(t, rig)
	})
}

func (rig *transportRig) handler(upgraded *peernet.Listener) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch status := int(rig.offers.Load()); {
		case r.URL.Path == "/wait":
			<-r.Context().Done()
		case r.URL.Path == StatusPath && rig.status.Load() != nil:
			rig.status.Load().ServeHTTP(w, r)
		case r.URL.Path == StatusPath:
			http.NotFound(w, r)
		case OfferedProtocol(r) == "":
			_, _ = io.WriteString(w, r.Proto)
		case status == http.StatusSwitchingProtocols:
			conn, _ := AcceptStreams(w, multiplex.Protocol)
			upgraded.Offer(conn, "web")
		default:
			respond(w, status, "no streams")
		}
	}
}

func (rig *transportRig) get(client, target string) *httptest.ResponseRecorder {
	ctx := admission.WithConn(rig.t.Context(), &admission.Conn{Peer: budget.Token(client)})
	w := httptest.NewRecorder()
	rig.relay.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, target, nil))
	return w
}

func (rig *transportRig) expect(target string, status int, body string, within time.Duration) {
	rig.t.Helper()
	start := time.Now()
	w := rig.get("light", target)
	if w.Code != status || w.Body.String() != body || time.Since(start) > within {
		rig.t.Fatalf("%s: status %d and %q after %v", target, w.Code, w.Body, time.Since(start))
	}
}

// burst starts requests of one client, for which the server needs the time of ten handshakes.
func (rig *transportRig) burst(target string, handshake time.Duration) {
	rig.handshake.Store(int64(handshake))
	for range 10 * maxHandshakes {
		go rig.get("heavy", target)
	}
	synctest.Wait()
}

// The test fails if probes use the pool of other requests.
func TestBurstLeavesProbesTheirConnection(t *testing.T) {
	withTransport(t, http.StatusTooManyRequests, func(t *testing.T, rig *transportRig) {
		rig.burst("/wait", 2*probeTimeout)
		for second := range 15 { // the requests of the burst time out after 19 s
			time.Sleep(time.Second)
			err := rig.relay.get(t.Context(), "a:1", "/v1/status/peers", nil)
			if err != nil || !rig.relay.Ready(t.Context()) {
				t.Fatalf("the server seems to have failed after %d s: %v", second, err)
			}
		}
	})
}

// The test fails without the queues, and if all clients wait in one.
func TestBurstDelaysNoOtherClient(t *testing.T) {
	withTransport(t, http.StatusTooManyRequests, func(t *testing.T, rig *transportRig) {
		rig.dials.Store(0)
		rig.burst("/wait", time.Second)
		if dials := rig.dials.Load(); dials != maxHandshakes {
			t.Errorf("%d handshakes are in progress", dials)
		}
		rig.expect("/v1/kv/k", http.StatusOK, "HTTP/1.1", 2*time.Second)
	})
}

func TestFullServerGetsNoConnectionPerWatch(t *testing.T) {
	withTransport(t, http.StatusTooManyRequests, func(t *testing.T, rig *transportRig) {
		rig.burst("/wait?index=1", 0)
		if dials := rig.dials.Load(); dials > 2 {
			t.Errorf("%d connections were dialed", dials)
		}
		rig.expect("/v1/kv/k?index=1", http.StatusTooManyRequests, "no streams", 0)
		rig.expect("/v1/kv/k", http.StatusOK, "HTTP/1.1", 0)
		rig.offers.Store(http.StatusSwitchingProtocols)
		time.Sleep(retryInterval)
		rig.expect("/v1/kv/k?index=1", http.StatusOK, multiplex.Protocol, 0)
	})
}

func TestSnapshotsUseNoStream(t *testing.T) {
	withTransport(t, http.StatusSwitchingProtocols, func(_ *testing.T, rig *transportRig) {
		rig.expect("/v1/snapshot", http.StatusOK, "HTTP/1.1", 0)
		rig.expect("/v1/kv/k", http.StatusOK, multiplex.Protocol, 0)
	})
}

// The test fails if the path is always tested on the connection of the probes.
func TestBlockedNewConnectionsWithoutStreams(t *testing.T) {
	withTransport(t, http.StatusTooManyRequests, func(t *testing.T, rig *transportRig) {
		rig.handshake.Store(int64(30 * time.Minute))
		rig.relay.distrust("a:1") // as a failed request does
		for range 10 {
			time.Sleep(time.Second)
			rig.relay.Ready(t.Context())
		}
		got := rig.relay.verdictOf("a:1")
		if got.health == ready || !strings.Contains(fmt.Sprint(got.pathErr), "new connections fail") {
			t.Errorf("the server is %v: %v", got.health, got.pathErr)
		}
	})
}
