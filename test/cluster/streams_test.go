// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// A sniffer finds the requests in what a client node without TLS writes to one connection.
type sniffer struct {
	offered  bool   // the last request has offered an upgrade
	upgraded bool   // it carries the frames of package multiplex
	rest     []byte // an incomplete frame
}

var requestLine = regexp.MustCompile(`^(GET|PUT|POST|DELETE) /`)

// requests returns a text for each request that starts with its method and path, and contains the names of its headers.
func (s *sniffer) requests(b []byte) (all []string) {
	const frameHeader, kindHead, lastFlag = 13, 1, 0x80
	switch {
	case s.upgraded:
	case requestLine.Match(b):
		s.offered = bytes.Contains(b, []byte("Upgrade: holdfast-streams/2"))
		return []string{string(b)}
	case s.offered:
		s.upgraded = true
	default:
		return nil
	}
	b = slices.Concat(s.rest, b)
	for len(b) >= frameHeader {
		end := frameHeader + int(binary.LittleEndian.Uint32(b[9:]))
		if end > len(b) {
			break
		}
		if b[0]&^lastFlag == kindHead {
			texts := textsOfHead(b[frameHeader:end])
			all = append(all, fmt.Sprintln(texts[0], texts[2], texts[3:]))
		}
		b = b[end:]
	}
	s.rest = b
	return all
}

// textsOfHead returns the method, the host and the target of a request, and the names and values of its headers.
func textsOfHead(payload []byte) (texts []string) {
	head := bytes.NewBuffer(payload[4 : 4+binary.LittleEndian.Uint32(payload)])
	for range 3 { // the status, the length and the number of headers
		_, _ = binary.ReadUvarint(head) // the server decodes the same bytes
	}
	for head.Len() > 0 {
		n, _ := binary.ReadUvarint(head)
		texts = append(texts, string(head.Next(int(n))))
	}
	return texts
}

func withoutViews(cfg *node.Config) { cfg.Restrictions.DisableCache = true }

// A relayNetwork tracks the connections on which a client node without TLS sends requests.
type relayNetwork struct {
	node.Network
	dialed atomic.Int32
	conns  sync.Map // the open ones, as *relayConn
}

func newRelayNetwork(c *Cluster) *relayNetwork {
	return &relayNetwork{Network: &view{net: c.net, node: "web"}}
}

// Dial implements node.Network.
func (n *relayNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := n.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return &relayConn{Conn: conn, network: n, address: address}, nil
}

func (n *relayNetwork) open() (all []*relayConn) {
	for conn := range n.conns.Range {
		all = append(all, conn.(*relayConn))
	}
	return all
}

type relayConn struct {
	net.Conn
	network *relayNetwork
	address string
	silent  atomic.Bool // writes are lost
}

// Write implements net.Conn.
func (c *relayConn) Write(b []byte) (int, error) {
	const kindAPI = 6
	switch {
	case c.silent.Load():
		return len(b), nil
	case bytes.HasPrefix(b, []byte("HFRP")) && b[5] == kindAPI:
		c.network.dialed.Add(1)
		c.network.conns.Store(c, true)
	}
	return c.Conn.Write(b)
}

// Close implements net.Conn.
func (c *relayConn) Close() error {
	c.network.conns.Delete(c)
	return c.Conn.Close()
}

// watchKey starts relayed watches of the key k, all at once, and returns their responses.
func (c *Cluster) watchKey(at *node.Client, count int) <-chan reading {
	path := fmt.Sprint("/v1/kv/k?raw&consistent&index=", c.Put(c.Leader("default"), "k", "old").Index)
	results := make(chan reading, count)
	for range count {
		go func() { results <- c.read(at, path) }()
		time.Sleep(time.Microsecond) // virtual; a listener has a short backlog
	}
	time.Sleep(time.Second) // virtual
	return results
}

// changeKey changes the key k, and expects count watches to see that.
func (c *Cluster) changeKey(at *node.Client, results <-chan reading, count int) {
	c.tb.Helper()
	c.expectResponse(at, "PUT /v1/kv/k", "new", http.StatusOK, "true")
	start := time.Now()
	for range count {
		if r := <-results; r.status != http.StatusOK || r.body != "new" || time.Since(start) > time.Second {
			c.tb.Fatalf("a watch returned %+v after %v", r, time.Since(start))
		}
	}
}

func TestWatchesShareAConnection(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	for name, fault := range map[string]func(*Cluster, *relayConn){
		"the server is killed": func(c *Cluster, conn *relayConn) {
			server := c.net.names[conn.address]
			c.Cut(server, "web", true)
			c.Kill(server)
		},
		"the connection falls silent": func(_ *Cluster, conn *relayConn) { conn.silent.Store(true) },
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				const watches = 150
				c := New(t, Options{Configure: gossiping})
				// A node changes servers while they become ready, and its own watch would keep the first connection open.
				c.Put(c.Leader("default"), "k", "first")
				time.Sleep(2 * time.Second) // virtual
				network := newRelayNetwork(c)
				client := c.clientOn(network, "web", "a")
				c.awaitResponse(client, "/v1/health/state/passing", `"web"`)
				results := c.watchKey(client, watches)
				time.Sleep(10 * time.Second) // the connection to the seed closes
				conns := network.open()
				if len(conns) != 1 {
					t.Fatalf("%d connections are open", len(conns))
				}
				c.awaitView(client, "/v1/health/service/consul?cached", "")
				network.dialed.Store(0)
				fault(c, conns[0])
				time.Sleep(20 * time.Second)
				if open, dialed := len(network.open()), network.dialed.Load(); open != 1 || dialed > 2 {
					t.Errorf("with a view, %d connections are open, and %d were dialed", open, dialed)
				}
				c.changeKey(client, results, watches)
			})
		})
	}
}

// With one server, only the dialer replaces a silent connection within the time that a request waits.
func TestSilentRelayConnection(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1, Configure: gossiping})
		network := newRelayNetwork(c)
		client := c.clientOn(network, "web", "a")
		c.awaitResponse(client, "/v1/health/state/passing", `"web"`)
		results := c.watchKey(client, 1)
		network.open()[0].silent.Store(true)
		time.Sleep(4 * time.Second)
		c.expectResponse(client, "PUT /v1/kv/other", "", http.StatusOK, "true")
		time.Sleep(12 * time.Second)
		c.changeKey(client, results, 1)
	})
}

// Streams need no connections, but memory. Refusing some disturbs no other, although a refusal asks to close the connection.
func TestStreamsAreChargedForMemory(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		const flood = 300
		c := New(t, Options{Servers: 1, Configure: limitedTo(&node.Limits{MaxConns: 16, Memory: 24 << 20})})
		network := newRelayNetwork(c)
		client := c.clientOn(network, "web", "a")
		c.awaitResponse(client, "/v1/health/state/passing", `"web"`)
		network.dialed.Store(0)
		for range 2 { // queries that have returned no longer count
			results := c.watchKey(client, flood)
			refused := len(results)
			if refused == 0 || refused > flood/2 {
				t.Errorf("%d of %d watches were refused", refused, flood)
			}
			for range refused {
				if r := <-results; r.status != http.StatusTooManyRequests || !strings.Contains(r.body, "limits.memory") {
					t.Fatalf("a watch returned %+v", r)
				}
			}
			c.changeKey(client, results, flood-refused)
		}
		if p := problemOf(c.Node("a"), "overloaded"); p.Why == "" || network.dialed.Load() != 0 {
			t.Errorf("the status has %v, and %d connections were dialed", p, network.dialed.Load())
		}
	})
}

// What HTTP/1.1 accepts and a stream does not must not be taken for a failure of the server.
func TestUnusualHeadersAreRelayed(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1, Configure: gossiping})
		client := c.client("web", "a")
		for header, want := range map[string]int{
			"TE: gzip\r\nKeep-Alive: 5\r\nConnection: close, TE\r\nUpgrade: h2c\r\nTrailer: Host\r\n": http.StatusOK,
			"A: \xff" + strings.Repeat("x", 60<<10) + "\r\n":                                          http.StatusOK,
			strings.Repeat("A: b\r\n", 3850):                                                          http.StatusOK,
			strings.Repeat("A: b\r\n", 3860):                                                          http.StatusRequestHeaderFieldsTooLarge,
		} {
			conn := c.connect(client.HTTPAddr())
			_, _ = fmt.Fprintf(conn, "PUT /v1/kv/k HTTP/1.1\r\nHost: localhost\r\n%s\r\n", header) // the read reports a broken connection
			var got int
			if _, err := fmt.Fscanf(conn, "HTTP/1.1 %d", &got); got != want {
				t.Errorf("%.40q: status %d, want %d (%v)", header, got, want, err)
			}
		}
	})
}
