// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package conntable

import (
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/portlimit"
)

// Each refusal is counted once, logged with its client and shown in the status, also if its handler only sets a status.
func TestNoRefusalIsSilent(t *testing.T) {
	const repeats = 3
	for _, tc := range []struct{ limit, request, client, status string }{
		{"route", requestFor("GET /k?token=secretive&status=429"), "token secretive", "limited"},
		{"http_body_timeout", requestFor("PUT /k?token=secretive&status=408"), "token secretive", "limited"},
		{"request_size", requestFor("PUT /k?token=secretive&status=413"), "token secretive", "limited"},
		{"header_size", requestFor("GET /k?token=secretive&status=431"), "token secretive", "limited"},
		{"header_size", "GET /k HTTP/1.1\r\nX: " + strings.Repeat("x", 80<<10), "address local", "limited"},
		{"header_timeout", "GET /k HTTP/1.1\r\nHo", "address local", "limited"},
		{"write_timeout", requestFor("GET /k?token=secretive"), "token secretive", "limited"},
		{"memory", requestFor("GET /k?token=secretive&shared"), "token secretive", "overloaded"},
		{"memory", requestFor("PUT /k?token=secretive&size=20000000"), "token secretive", "overloaded"},
	} {
		t.Run(tc.limit, func(t *testing.T) {
			withBothServers(t, admission.Limits{Memory: 64 << 20}, func(t *testing.T, s *limitedServer) {
				for range repeats {
					if conn := s.sendUnread(tc.request); tc.limit != "write_timeout" {
						go func() { _, _ = io.Copy(io.Discard, conn) }() // until the connection closes
					}
				}
				if tc.limit == "header_timeout" || tc.limit == "write_timeout" {
					synctest.Sleep(time.Minute)
				}
				top := s.ledger.Usage(1).Top
				if total := s.ledger.Usage(0).Refusals; total != repeats || top[0].Client.String() != tc.client || top[0].Refusals != repeats {
					t.Errorf("%d refusals were counted: %+v", total, top)
				}
				if log := s.log.String(); strings.Count(log, "\n") != 1 || !strings.Contains(log, "limit="+tc.limit+` client="`+tc.client) {
					t.Errorf("the log has %q", log)
				}
				p := s.conns.controller.Problems(time.Now())
				if s.status() != tc.status || !strings.Contains(p[0].What, tc.limit) || strings.Contains(p[0].String(), "secretive") {
					t.Errorf("the status has %v", p)
				}
			})
		})
	}
}

func TestOtherStatusesAreNoRefusals(t *testing.T) {
	withBothServers(t, small, func(t *testing.T, s *limitedServer) {
		s.send(requestFor("GET /k?status=403")).expect(t, "403")
		s.send(requestFor("GET /k?status=500")).expect(t, "500")
		s.send("")
		synctest.Sleep(time.Minute)
		if totals := s.ledger.Usage(0).Totals; totals != (budget.Totals{}) || s.status() != "" {
			t.Errorf("%+v, and the status has %q", totals, s.status())
		}
	})
}

type exhaustedListener struct{ net.Listener }

func (exhaustedListener) Accept() (net.Conn, error) {
	return nil, &net.OpError{Op: "accept", Err: os.NewSyscallError("accept4", syscall.EMFILE)}
}

func TestProcessWithoutDescriptorsIsFailing(t *testing.T) {
	withBothServers(t, small, func(t *testing.T, s *limitedServer) {
		_, _ = portlimit.Watch(exhaustedListener{}, s.ledger).Accept()
		if s.status() != "failing" || !strings.Contains(s.log.String(), "[ERROR]") {
			t.Errorf("the status has %q, and the log %q", s.status(), s.log.String())
		}
	})
}
