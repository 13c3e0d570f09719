// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// countingNetwork counts the connections that are opened through it.
type countingNetwork struct {
	node.Network
	dials *atomic.Int32
}

// Dial implements node.Network.
func (n countingNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	n.dials.Add(1)
	return n.Network.Dial(ctx, address)
}

func TestRenewalsReuseConnections(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		const clients = 200
		var dials atomic.Int32
		c := New(t, Options{Configure: func(cfg *node.Config) { cfg.Network = countingNetwork{cfg.Network, &dials} }})
		follower := c.Node(c.Follower("default"))
		c.awaitResponse(follower, "/v1/health/node/"+follower.Stores().Node, "passing")
		created := c.expectResponse(follower, "PUT /v1/session/create", `{"TTL": "1h", "Checks": []}`, http.StatusOK, "ID")
		session, _, _ := strings.Cut(strings.TrimPrefix(created, `{"ID":"`), `"`)
		burst := func() {
			var wg sync.WaitGroup
			for range clients {
				wg.Go(func() {
					if _, err := follower.RenewSession(t.Context(), "default", session); err != nil {
						t.Error(err)
					}
				})
			}
			wg.Wait()
		}
		burst()
		dials.Store(0)
		for range 3 {
			burst()
		}
		if got := dials.Load(); got > clients/4 {
			t.Errorf("three bursts of %d renewals opened %d more connections", clients, got)
		}
	})
}

// readingNetwork records the server to which a client node last sent a request for a key.
type readingNetwork struct {
	node.Network
	last atomic.Pointer[string]
}

// Dial implements node.Network.
func (n *readingNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := n.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return &readingConn{Conn: conn, network: n, address: address}, nil
}

type readingConn struct {
	net.Conn
	network *readingNetwork
	address string
	sniffer sniffer
}

// Write implements net.Conn.
func (c *readingConn) Write(b []byte) (int, error) {
	for _, request := range c.sniffer.requests(b) {
		if strings.HasPrefix(request, "GET /v1/kv/") {
			c.network.last.Store(&c.address)
		}
	}
	return c.Conn.Write(b)
}

func TestClientNodesUseAllServers(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: gossiping})
		c.Put("a", "k", "v")
		time.Sleep(time.Second) // virtual; all servers become ready
		used := map[string]int{}
		for i := range 9 {
			network := &readingNetwork{Network: c.net.base}
			c.expectResponse(c.clientOn(network, fmt.Sprint("web-", i), "a"), "GET /v1/kv/k?raw", "", http.StatusOK, "v")
			used[*network.last.Load()]++
		}
		if len(used) != len(c.Names()) {
			t.Errorf("the servers have %v client nodes", used)
		}
	})
}
