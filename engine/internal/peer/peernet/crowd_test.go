// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
)

func hostOf(i int) Addr { return Addr(fmt.Sprintf("192.0.2.%d:1", i)) }

func TestCrowd(t *testing.T) {
	const callers = 100
	for name, tc := range map[string]struct {
		hosts  int
		late   time.Duration // how overdue the probe is
		queued bool
		want   int
	}{
		"an idle server":         {callers, maxLateness, false, callers},
		"one that is behind":     {callers, 2 * maxLateness, false, minHostsPerSecond},
		"one with a long queue":  {callers, 0, true, minHostsPerSecond},
		"few hosts call it much": {minHostsPerSecond, 2 * maxLateness, true, callers},
	} {
		synctest.Test(t, func(t *testing.T) {
			var c crowd
			count := func(queued bool, now time.Time) (admitted int) {
				for i := range callers {
					if c.admit(budget.Remote(string(hostOf(i%tc.hosts))), queued, now) {
						admitted++
					}
				}
				return admitted
			}
			c.admit(budget.Remote(string(hostOf(0))), false, time.Now())
			if got := count(tc.queued, time.Now().Add(lagProbe+tc.late)); got != tc.want {
				t.Errorf("%s: %d are admitted, want %d", name, got, tc.want)
			}
			time.Sleep(2 * behindFor)
			if got := count(false, time.Now()); got != callers {
				t.Errorf("%s: %d are admitted afterwards", name, got)
			}
		})
	}
}

// noCertificates fails every handshake that is admitted.
type noCertificates struct{ Security }

func (noCertificates) Server() *tls.Config { return &tls.Config{NextProtos: []string{"test"}} }

func (noCertificates) Dial(string) *tls.Config {
	return &tls.Config{ServerName: "a", NextProtos: []string{"test"}}
}

func TestBusyServerRefusesOnlyClientNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := func(server bool) *Mux {
			m := NewMux(Options{Security: noCertificates{}, Logger: hclog.NewNullLogger()})
			t.Cleanup(m.Close)
			if server {
				m.WatchPaths()
			}
			return m
		}
		for name, tc := range map[string]struct {
			started bool
			kind    Kind
			refused bool
		}{"a client node": {false, KindAPI, true}, "a server": {true, KindGossip, false}, "one without a cluster": {false, KindDiscovery, false}} {
			busy, caller := start(true), start(tc.started)
			busy.connecting.mu.late = time.Now()
			for i := range 2 * minHostsPerSecond {
				near, far := net.Pipe()
				go func() { _ = tls.Server(remoteConn{far, hostOf(i)}, busy.listenerTLS()).Handshake() }()
				_, err := caller.secure(t.Context(), near, "a", tc.kind)
				if errors.Is(err, ErrBusy) != (tc.refused && i >= minHostsPerSecond) {
					t.Errorf("caller %d, %s: %v", i, name, err)
				}
			}
		}
	})
}
