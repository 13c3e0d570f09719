// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"bytes"
	"context"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// A linkMeter counts what the relay of a client node without TLS exchanges with the servers.
type linkMeter struct {
	node.Network
	polled                        bool // servers do not recognize the request for their status, so the node polls them
	dials, requests, writes, size atomic.Int64
	frozen                        atomic.Pointer[time.Time] // nothing is read until then
	last                          atomic.Pointer[linkConn]  // of the last write
}

// Dial implements node.Network.
func (m *linkMeter) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := m.Network.Dial(ctx, address)
	if httptrace.ContextClientTrace(ctx) == nil { // gossip
		return conn, err
	}
	m.dials.Add(1)
	if err != nil {
		return nil, err
	}
	return &linkConn{Conn: conn, meter: m}, nil
}

// minute returns the counts of the next minute.
func (m *linkMeter) minute(t *testing.T) (dials, requests int64) {
	t.Helper()
	for _, count := range []*atomic.Int64{&m.dials, &m.requests, &m.writes, &m.size} {
		count.Store(0)
	}
	time.Sleep(time.Minute)
	t.Logf("%d dials, %d requests, %d writes, and %d bytes in both directions", m.dials.Load(), m.requests.Load(), m.writes.Load(), m.size.Load())
	return m.dials.Load(), m.requests.Load()
}

type linkConn struct {
	net.Conn
	meter   *linkMeter
	sniffer sniffer
}

// Write implements net.Conn.
func (c *linkConn) Write(b []byte) (int, error) {
	c.meter.requests.Add(int64(len(c.sniffer.requests(b))))
	c.meter.writes.Add(1)
	c.meter.last.Store(c)
	c.meter.size.Add(int64(len(b)))
	if c.meter.polled {
		b = bytes.Replace(b, []byte("/_link/status"), []byte("/_kiln/status"), 1)
	}
	return c.Conn.Write(b)
}

// Read implements net.Conn.
func (c *linkConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.meter.size.Add(int64(n))
	if until := c.meter.frozen.Load(); until != nil {
		time.Sleep(time.Until(*until))
	}
	return n, err
}

func (c *Cluster) meteredClient(polled bool) (*node.Client, *linkMeter) {
	c.Put(c.Leader("default"), "k", "first")
	time.Sleep(2 * time.Second) // virtual; all servers become ready
	m := &linkMeter{Network: &view{net: c.net, node: "web"}, polled: polled}
	client := c.clientOn(m, "web", "a")
	c.awaitResponse(client, "/v1/health/state/passing", `"web"`)
	time.Sleep(15 * time.Second) // virtual; the connection to the seed closes
	return client, m
}

func TestLinkOfAnIdleNode(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	for name, tc := range map[string]struct {
		polled, checked bool  // checked: a load balancer asks whether the node is ready
		least, most     int64 // writes per minute, including pings
	}{"pushed": {false, false, 1, 8}, "checked": {false, true, 6, 20}, "polled": {true, false, 60, 130}} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{Configure: gossiping})
				client, m := c.meteredClient(tc.polled)
				c.expectResponse(client, "GET /v1/health/service/consul?index=1", "", http.StatusOK, "consul") // it leaves a view
				if tc.checked && client.Ready() != nil {
					t.Error("the node is not ready")
				}
				if dials, _ := m.minute(t); dials > 0 || m.writes.Load() < tc.least || m.writes.Load() > tc.most {
					t.Errorf("at rest: %d dials and %d writes", dials, m.writes.Load())
				}
				c.Kill("a")
				c.Kill("b")
				time.Sleep(15 * time.Second)
				if dials, requests := m.minute(t); dials > 21 || requests > tc.most {
					t.Errorf("without a quorum: %d dials and %d requests", dials, requests)
				}
				c.Start("a")
				c.expectResponse(client, "PUT /v1/kv/k", "v", http.StatusOK, "true")
				c.awaitView(client, "/v1/health/service/consul?cached", "")
			})
		})
	}
}

// The test fails if a new connection replaces a silent one before it works.
func TestSlowServerKeepsItsConnection(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1, Configure: gossiping})
		client, m := c.meteredClient(false)
		first := m.last.Load()
		m.frozen.Store(new(time.Now().Add(10 * time.Second)))
		time.Sleep(4 * time.Second)
		if client.Ready() == nil {
			t.Error("the node is ready although its server is silent")
		}
		time.Sleep(6*time.Second + 10*time.Millisecond)
		if err := client.Ready(); err != nil {
			t.Error(err)
		}
		time.Sleep(10 * time.Second)
		c.expectResponse(client, "PUT /v1/kv/k", "v", http.StatusOK, "true")
		if m.last.Load() != first {
			t.Error("the connection was replaced")
		}
	})
}

func TestApplicationsCannotUseTheLink(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1, Configure: gossiping})
		client := c.client("web", "a")
		for _, request := range []string{"GET /_link/status", "POST /_link/views"} {
			c.expectResponse(client, request, "", http.StatusNotFound, "")
			c.expectResponse(c.Node("a"), request, "", http.StatusNotFound, "")
		}
	})
}
