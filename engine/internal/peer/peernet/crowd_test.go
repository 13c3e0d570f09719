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

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/tlsgate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
)

func hostOf(i int) Addr { return Addr(fmt.Sprintf("192.0.2.%d:1", i)) }

// An arrival is a listener with one connection.
type arrival struct {
	net.Listener
	conn net.Conn
}

func (a arrival) Accept() (net.Conn, error) { return a.conn, nil }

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
			for range busy.handshakes.Size() {
				inProgress, _ := net.Pipe()
				busy.mu.conns[inProgress] = struct{}{}
			}
			for i := range 2 * tlsgate.MinHostsPerSecond {
				near, far := net.Pipe()
				go func() {
					conn, _ := busy.wrap(arrival{conn: remoteConn{far, hostOf(i)}}).Accept()
					defer conn.Close()
					_, _ = conn.Read(make([]byte, 1))
				}()
				_, err := caller.secure(t.Context(), near, "a", tc.kind)
				if errors.Is(err, enrollproto.ErrBusy) != (tc.refused && i >= tlsgate.MinHostsPerSecond) {
					t.Errorf("caller %d, %s: %v", i, name, err)
				}
			}
		}
	})
}
