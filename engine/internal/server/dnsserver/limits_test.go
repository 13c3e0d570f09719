// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/portlimit"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

func TestConnectionsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ln, ledger := peernet.NewListener(peernet.Addr("a:53")), budget.New(budget.Cost{}, nil)
		s, err := Start(Config{
			Datacenter: "dc1", Source: catalog{entry("n1", "10.0.0.1", api.NodeService{})}, Logger: hclog.NewNullLogger(), Ledger: ledger, Descriptors: 16,
			Listen: func(string) (net.Listener, error) { return ln, nil },
		})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		connect := func() *dns.Conn {
			near, far := net.Pipe()
			ln.Offer(far, "")
			return &dns.Conn{Conn: near}
		}
		for range 12 {
			connect()
		}
		conn := connect()
		if err := conn.WriteMsg(question("n1.node.consul. A")); err != nil {
			t.Fatal(err)
		}
		if m, err := conn.ReadMsg(); err != nil || describe(m) != "A 10.0.0.1" || ledger.Usage(0).Used.Descriptors != 4 {
			t.Errorf("next to silent connections: %v, %v, with %+v charged", m, err, ledger.Usage(0).Used)
		}

		if err := conn.WriteMsg(question("n1.node.consul. A")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * writeTimeout)
		if _, err := conn.ReadMsg(); !errors.Is(err, io.EOF) || ledger.Usage(0).Used != (budget.Cost{}) {
			t.Errorf("after an unread response: %v, with %+v charged", err, ledger.Usage(0).Used)
		}
	})
}

func TestRecursionsAreSharedBetweenClients(t *testing.T) {
	recursor, err := net.ListenPacket("udp", "127.0.0.1:0") // it never responds
	if err != nil {
		t.Fatal(err)
	}
	defer recursor.Close()
	s := newServer(Config{Options: Options{Recursors: []string{recursor.LocalAddr().String()}, RecursorTimeout: time.Hour}, Descriptors: 8})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 4)
	start := func(address string) {
		go func() {
			_, err := s.recurse(withClient(ctx, budget.Remote(address)), question("example.test. A"), "udp")
			ended <- err
		}()
	}
	forwarded := func() {
		t.Helper()
		_ = recursor.SetReadDeadline(time.Now().Add(time.Minute))
		if _, _, err := recursor.ReadFrom(make([]byte, 512)); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 {
		start("192.0.2.1:1")
		forwarded()
	}
	start("192.0.2.1:1")
	if err := <-ended; !errors.Is(err, portlimit.ErrFull) {
		t.Errorf("beyond the limit: %v", err)
	}
	start("192.0.2.2:1")
	forwarded()
	if err := <-ended; !errors.Is(err, net.ErrClosed) {
		t.Errorf("the evicted query: %v", err)
	}
}

// countingWriter counts the responses to one client.
type countingWriter struct {
	dns.ResponseWriter
	responses int
}

func (*countingWriter) RemoteAddr() net.Addr { return peernet.Addr("10.0.0.9:5353") }

func (w *countingWriter) WriteMsg(*dns.Msg) error {
	w.responses++
	return nil
}

func TestOnlyLargeResponsesWaitForATurn(t *testing.T) {
	var instances catalog
	for i := range freeRecords + 1 {
		instances = append(instances, entry(fmt.Sprint("n", i), fmt.Sprint("10.0.0.", i+1), api.NodeService{ID: "web", Service: "web"}))
	}
	for name, want := range map[string]time.Duration{"n1.node.consul. A": 0, "web.service.consul. A": turnTimeout} {
		synctest.Test(t, func(t *testing.T) {
			s := newServer(Config{Datacenter: "dc1", Source: instances, Logger: hclog.NewNullLogger(), Gate: cpugate.New(0, nil)})
			w, start := &countingWriter{}, time.Now()
			s.ServeDNS(w, question(name))
			if waited := time.Since(start); waited != want || (w.responses == 0) != (want > 0) { // it is dropped before its resolver gives up
				t.Errorf("%s: got %d responses after %v", name, w.responses, waited)
			}
		})
	}
}
