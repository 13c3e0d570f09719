// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package conntable

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
)

// small gives clients 32 MiB.
var small = admission.Limits{Memory: 128 << 20}

func requestFor(line string) string { return line + " HTTP/1.1\r\nHost: h\r\n\r\n" }

// sendUnread sends text on a connection from which nothing is ever read.
func (s *limitedServer) sendUnread(text string) net.Conn {
	client, server := net.Pipe()
	s.t.Cleanup(func() { _ = client.Close() })
	s.ln.Offer(server, "")
	go func() { _, _ = io.WriteString(client, text) }() // until the connection closes
	synctest.Sleep(10 * time.Millisecond)               // virtual; a turn at the gate expires
	return client
}

func TestRequestsAreChargedAtTheirSize(t *testing.T) {
	var headers strings.Builder
	for i := range 6000 {
		fmt.Fprintf(&headers, "X%x:1\r\n", i)
	}
	for name, tc := range map[string]struct {
		request string
		atLeast int64
	}{
		"incomplete headers":  {"GET /long HTTP/1.1\r\nHost: h\r\n" + headers.String(), 600 << 10},
		"headers of a watch":  {"GET /long?index=1 HTTP/1.1\r\nHost: h\r\n" + headers.String() + "\r\n", 600 << 10},
		"incomplete body":     {"PUT /v1/kv/k HTTP/1.1\r\nHost: h\r\nContent-Length: 200000\r\n\r\nv", 200_000},
		"unread response":     {requestFor("GET /v1/kv/k?size=1000000"), 1_000_000},
		"buffered response":   {requestFor("GET /v1/kv/k?size=1000000&unsized"), 1_000_000},
		"result of a write":   {requestFor("PUT /v1/txn?size=1000000"), 1_000_000},
		"operator's response": {requestFor("GET /v1/acl/token/self?size=1000000"), 1_000_000},
		"shared response":     {requestFor("GET /v1/kv/k?shared"), int64(len(sharedBody))},
	} {
		t.Run(name, func(t *testing.T) {
			withBothServers(t, small, func(t *testing.T, s *limitedServer) {
				s.sendUnread(tc.request)
				if used := s.ledger.Usage(0).Used; used.Bytes < tc.atLeast || used.Bytes > 3*tc.atLeast || used.Descriptors != 1 {
					t.Errorf("the request is charged with %+v", used)
				}
			})
		})
	}
}

func TestUnreadResponsesHarmOnlyTheirClient(t *testing.T) {
	withBothServers(t, small, func(t *testing.T, s *limitedServer) {
		for range 7 {
			s.sendUnread(requestFor("GET /v1/kv/k?token=a&size=4400000"))
		}
		s.send(requestFor("GET /v1/kv/k?token=a&size=4400000")).expect(t, "429 closed")
		s.send(requestFor("PUT /v1/txn?token=a&size=4400000")).expect(t, "500") // it may have had an effect
		s.send(requestFor("GET /v1/acl/token/self?token=a&size=10000000")).expect(t, "429 closed")
		s.send(requestFor("GET /_status/stores?token=a&size=1000000")).expect(t, "200 closed")
		s.send(requestFor("GET /v1/kv/k?token=a")).expect(t, "200")
		if n := s.ledger.Usage(0).Evictions; n != 0 {
			t.Errorf("%d evictions", n)
		}
		s.send(requestFor("GET /v1/kv/k?token=b&size=4400000")).expect(t, "200")
		if n := s.ledger.Usage(0).Evictions; n != 1 || s.ledger.Held(budget.Token("b")).Bytes > 64<<10 {
			t.Errorf("%d evictions, and the other client still holds %+v", n, s.ledger.Held(budget.Token("b")))
		}
	})
}

func TestHeadersAreRefusedWhileTheyArrive(t *testing.T) {
	withBothServers(t, small, func(t *testing.T, s *limitedServer) {
		h, err := s.ledger.Hold(budget.Client{}, budget.Check, budget.Cost{Bytes: 30<<20 - 100<<10}, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer h.Release()
		headers := "GET /long HTTP/1.1\r\nHost: h\r\n" + strings.Repeat("X:1\r\n", 2000)
		s.send(headers).expect(t, "429 closed")
		first := requestFor("GET /v1/kv/" + strings.Repeat("k", 4000)) // nearly fills the first read
		s.send(first+headers).expect(t, "200 429 closed")
	})
}

func TestClientAtItsShareIsAWarning(t *testing.T) {
	withBothServers(t, small, func(t *testing.T, s *limitedServer) {
		h, err := s.ledger.Hold(budget.Client{}, budget.Check, budget.Cost{Bytes: 30 << 20}, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer h.Release()
		s.send(short).expect(t, "429 closed")
		if p := s.status(); p != "overloaded connections_refused" {
			t.Errorf("the status has %+v", p)
		}
	})
}

func TestEvictedWatchIsRefused(t *testing.T) {
	withBothServers(t, admission.Limits{MaxConns: 16}, func(t *testing.T, s *limitedServer) {
		oldest := s.send(requestFor("GET /long?index=1&token=a"))
		for range 13 {
			s.send(requestFor("GET /long?index=1&token=a")).expect(t, "")
		}
		s.send(requestFor("GET /long?index=1&token=a")).expect(t, "429 closed")
		s.send(requestFor("GET /long?index=1&token=b")).expect(t, "")
		oldest.expect(t, "")
		s.send(requestFor("GET /long?index=1&token=b")).expect(t, "")
		oldest.expect(t, "429 closed")
	})
}

// A token is served although another client at its address has used that address's share.
func TestTokenIsNotChargedForItsAddress(t *testing.T) {
	withBothServers(t, admission.Limits{MaxConns: 2}, func(t *testing.T, s *limitedServer) {
		oldest := s.send(long)
		s.send(long)
		s.send(short).expect(t, "429 closed")
		s.send(requestFor("GET /v1/kv/k?token=b")).expect(t, "200")
		oldest.expect(t, "closed")
	})
}

func TestSharedBodyIsChargedOnce(t *testing.T) {
	withBothServers(t, small, func(t *testing.T, s *limitedServer) {
		first := s.sendUnread(requestFor("GET /v1/kv/k?shared&token=a"))
		s.sendUnread(requestFor("GET /v1/kv/k?shared&token=b"))
		s.send(requestFor("GET /v1/kv/k?shared&token=c")).expect(t, "200")
		_ = first.Close()
		synctest.Wait()
		if a, b := s.ledger.Held(budget.Token("a")), s.ledger.Held(budget.Token("b")); a.Bytes != 0 || b.Bytes < int64(len(sharedBody)) {
			t.Errorf("the sender that left holds %+v, and the remaining one %+v", a, b)
		}
	})
}
