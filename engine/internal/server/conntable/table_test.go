// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package conntable

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/routes"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/fastpath"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

func TestDivideDescriptors(t *testing.T) {
	for files, want := range map[int]Descriptors{65536: {57344, 2048}, 1024: {896, 32}, 20: {1, 8}} {
		if got := DivideDescriptors(files); got != want {
			t.Errorf("%d files: got %+v, want %+v", files, got, want)
		}
	}
}

const (
	short    = "GET /v1/kv/k HTTP/1.1\r\nHost: h\r\n\r\n"
	long     = "GET /long HTTP/1.1\r\nHost: h\r\n\r\n"
	operator = "GET /_status/stores HTTP/1.1\r\nHost: h\r\n\r\n"
)

// limitedServer is a server on in-memory connections. Requests for /long wait until release is closed.
type limitedServer struct {
	t       *testing.T
	conns   *Table
	ledger  *budget.Ledger
	ln      *peernet.Listener
	release chan struct{}
	log     strings.Builder
}

// status returns the kinds of the current problems.
func (s *limitedServer) status() string {
	var kinds []string
	for _, p := range s.conns.controller.Problems(time.Now()) {
		if p.Failing {
			p.Kind = "failing"
		}
		kinds = append(kinds, p.Kind)
	}
	return strings.Join(slices.Compact(kinds), " ")
}

// sharedBody is what ?shared responds with.
var sharedBody = make([]byte, 20<<20)

// ServeHTTP responds with ?status, with ?size bytes of its own, or with sharedBody.
func (s *limitedServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if _, err := io.ReadAll(r.Body); err == nil && (r.URL.Path == "/long" || r.URL.Query().Has("long")) {
		select {
		case <-s.release:
		case <-r.Context().Done():
			return
		}
	}
	if status, _ := strconv.Atoi(r.URL.Query().Get("status")); status != 0 {
		w.WriteHeader(status)
		return
	}
	size, _ := strconv.Atoi(r.URL.Query().Get("size"))
	body := sharedBody[:size:size]
	if r.URL.Query().Has("shared") {
		if refusal, ok := errors.AsType[*budget.Refusal](admission.Share(w, &sharedBody, len(sharedBody))); ok {
			refusal.Respond(w)
			return
		}
		body = sharedBody
	}
	if !r.URL.Query().Has("unsized") { // the fast path buffers a response of unknown length, such as a compressed one
		w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	}
	_, _ = w.Write(body)
}

// identify accepts any ?token.
func identify(r *http.Request, _ bool) (budget.Client, bool) {
	if token := r.URL.Query().Get("token"); token != "" {
		return budget.Token(token), false
	}
	return admission.ConnOf(r.Context()).Peer, false
}

// withBothServers runs a test on virtual time, with and without the fast path.
func withBothServers(t *testing.T, limits admission.Limits, test func(*testing.T, *limitedServer)) {
	t.Helper()
	for _, fast := range []bool{true, false} {
		t.Run(fmt.Sprint("fast=", fast), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &limitedServer{t: t, ln: peernet.NewListener(peernet.Addr("node")), release: make(chan struct{})}
				controller := admission.NewController(limits, time.Second, hclog.New(&hclog.LoggerOptions{Output: &s.log}))
				s.ledger = controller.Ledger()
				s.conns = New(controller, limits, 2)
				standard := &http.Server{ReadHeaderTimeout: time.Minute, WriteTimeout: 40 * time.Second, MaxHeaderBytes: 64 << 10, Handler: controller.Handler(s, routes.Traits, identify)}
				standard.MaxHeaderValueCount = standard.MaxHeaderBytes // as in wiring.NewServer
				s.conns.Attach(standard, false)
				var brief func(*http.Request) bool
				if fast {
					brief = func(r *http.Request) bool { return !r.URL.Query().Has("index") }
				}
				server := fastpath.New(standard, brief)
				go func() { _ = server.Serve(s.ln) }() // its error is that it was closed
				test(t, s)
				close(s.release)
				_ = server.Close()
				synctest.Sleep(time.Second) // net/http lingers before it closes a connection
				if len(s.conns.mu.conns) != 0 || s.conns.HasClients() {
					t.Error("closed connections are still counted")
				}
				if used := s.ledger.Usage(0).Used; used != (budget.Cost{}) {
					t.Errorf("closed connections still hold %+v", used)
				}
			})
		})
	}
}

// A testClient records what its connection receives: the status codes, and "closed".
type testClient struct {
	events chan string
	conn   net.Conn
}

// send opens a connection, sends text, and waits until the server has reacted.
func (s *limitedServer) send(text string) testClient {
	client, server := net.Pipe()
	s.t.Cleanup(func() { _ = client.Close() })
	s.ln.Offer(server, "")
	c := testClient{make(chan string, 4), client}
	go func() {
		for r := bufio.NewReader(client); ; {
			resp, err := http.ReadResponse(r, nil)
			if err != nil {
				c.events <- "closed"
				return
			}
			_, _ = io.Copy(io.Discard, resp.Body)
			_ = resp.Body.Close()
			c.events <- fmt.Sprint(resp.StatusCode)
		}
	}()
	if text != "" {
		_, _ = io.WriteString(client, text) // the events show a closed connection
	}
	synctest.Wait()
	return c
}

func (c testClient) expect(t *testing.T, want string) {
	t.Helper()
	var got []string
	for len(c.events) > 0 {
		got = append(got, <-c.events)
	}
	if text := strings.Join(got, " "); text != want {
		t.Errorf("the client received %q, want %q", text, want)
	}
}

func TestIdleAndStalledConnectionsAreReplaced(t *testing.T) {
	for name, tc := range map[string]struct{ request, want string }{
		"idle":               {short, "200 closed"},
		"silent":             {"", "closed"},
		"incomplete headers": {"GET /v1/kv/k HTTP/1.1\r\nHo", "closed"},
		"incomplete body":    {"PUT /v1/kv/k HTTP/1.1\r\nHost: h\r\nContent-Length: 5\r\n\r\n1234", "closed"},
	} {
		t.Run(name, func(t *testing.T) {
			withBothServers(t, admission.Limits{Descriptors: 3}, func(t *testing.T, s *limitedServer) {
				busy := s.send("PUT /long HTTP/1.1\r\nHost: h\r\nContent-Length: 1\r\n\r\n1")
				oldest := s.send(tc.request)
				time.Sleep(time.Second)
				newer := s.send(short)
				time.Sleep(time.Second)
				s.send(short).expect(t, "200")
				oldest.expect(t, tc.want)
				newer.expect(t, "200")
				busy.expect(t, "")
				if p := s.status(); p != "limited" {
					t.Errorf("the status has %v", p)
				}
			})
		})
	}
}

func TestStalledConnectionsAreReplacedFirst(t *testing.T) {
	withBothServers(t, admission.Limits{MaxConns: 2}, func(t *testing.T, s *limitedServer) {
		idle := s.send(short)
		time.Sleep(time.Second)
		stalled := s.send("PUT /v1/kv/k HTTP/1.1\r\nHost: h\r\nContent-Length: 5\r\n\r\n1234")
		time.Sleep(time.Second)
		s.send(short).expect(t, "200")
		stalled.expect(t, "closed")
		idle.expect(t, "200")
	})
}

// The test fails if the ledger relies on a standing that is outdated.
func TestConnectionThatIsUsedAgainIsKept(t *testing.T) {
	const stalledAfter = 250 * time.Millisecond
	withBothServers(t, admission.Limits{MaxConns: 3}, func(t *testing.T, s *limitedServer) {
		var idle []testClient
		for range 3 {
			idle = append(idle, s.send(short))
			time.Sleep(time.Millisecond)
		}
		time.Sleep(stalledAfter / 2)
		s.send(short).expect(t, "429 closed")

		_, _ = io.WriteString(idle[0].conn, short) // the events show a closed connection
		time.Sleep(stalledAfter * 3 / 4)
		s.send(long).expect(t, "")
		s.send(long).expect(t, "")
		s.send(long).expect(t, "429 closed")
		idle[0].expect(t, "200 200")
		idle[1].expect(t, "200 closed")
		idle[2].expect(t, "200 closed")

		time.Sleep(stalledAfter)
		s.send(short).expect(t, "200")
		idle[0].expect(t, "closed")
	})
}

func TestOperatorIsServedWhenAllConnectionsAreBusy(t *testing.T) {
	withBothServers(t, admission.Limits{MaxConns: 2}, func(t *testing.T, s *limitedServer) {
		busy := s.send(long)
		time.Sleep(time.Second)
		inUse := s.send(short)
		s.send(short).expect(t, "429 closed")
		silent := s.send("")
		time.Sleep(time.Millisecond)
		s.send("")
		s.send(operator).expect(t, "200 closed")
		silent.expect(t, "closed") // excess connections are limited too
		busy.expect(t, "")
		inUse.expect(t, "200")

		if p := s.status(); p != "limited connections_refused" { // the operator has set this limit
			t.Errorf("the status has %v", p)
		}
		if n := strings.Count(s.log.String(), "limit=http_max_conns"); n != 1 {
			t.Errorf("the log has %d lines about it:\n%s", n, s.log.String())
		}
		if p := s.conns.controller.Problems(time.Now().Add(2 * admission.ReportWindow)); len(p) != 1 || !health.KindOf(p[0].Kind).Advisory() {
			t.Errorf("after two minutes, the status has %v", p)
		}
		if p := s.conns.controller.Problems(time.Now().Add(admission.TurnedAwayWindow + time.Second)); p != nil {
			t.Errorf("the status still has %v", p)
		}
	})
}

func TestOperatorOutlastsSilentSpareConnections(t *testing.T) {
	withBothServers(t, admission.Limits{MaxConns: 1}, func(t *testing.T, s *limitedServer) {
		s.send(long)
		serving := s.send(requestFor("GET /_status/stores?long"))
		for range 4 {
			time.Sleep(time.Millisecond)
			s.send("")
		}
		serving.expect(t, "")
	})
}

func TestConnectionsPerClient(t *testing.T) {
	withBothServers(t, admission.Limits{MaxConns: 100, MaxConnsPerClient: 2}, func(t *testing.T, s *limitedServer) {
		s.send(long)
		s.send("GET / HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n").expect(t, "200 closed")
		s.send(short).expect(t, "200")
		s.send(short).expect(t, "429 closed")
		s.send(operator).expect(t, "200 closed")
		if p := s.status(); p != "limited" { // other clients can still connect
			t.Errorf("the status has %v", p)
		}
	})
}
