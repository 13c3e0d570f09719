// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package viewtest simulates client nodes for benchmarks, so that one process can put the load of thousands on a cluster.
// A simulated node holds its views over the real protocol, but discards the instances, and has no gossip and no listener.
package viewtest

import (
	"cmp"
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/views"
)

// Config configures a Node.
type Config struct {
	// Node is the name in its certificate.
	Node string
	// Server is the host:port of one server's server port.
	Server string
	// Security has the certificate of a client node. It is nil without TLS.
	Security peernet.Security
}

// A Node is a simulated client node. It is safe for concurrent use.
type Node struct {
	store *views.Store
	stop  func()
}

// Start returns a node that connects at its first Watch. The caller must call Close.
func Start(cfg Config) *Node {
	log := hclog.NewNullLogger()
	mux := peernet.NewMux(peernet.Options{Node: cfg.Node, Network: peernet.TCP{}, Security: cfg.Security, Logger: log})
	transport := &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		return mux.Dial(ctx, peernet.Peer{Addr: address}, peernet.Route{Kind: peernet.KindAPI})
	}}
	store := views.New(views.Config{Servers: oneServer{cfg.Server, transport}, Logger: log, Discard: true})
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { store.Run(ctx) })
	return &Node{store, func() {
		cancel()
		wg.Wait()
		transport.CloseIdleConnections()
		mux.Close()
	}}
}

// Close drops the node's connection.
func (n *Node) Close() { n.stop() }

// A Query is a request for /v1/health/service.
type Query struct {
	Service, Token string
	Stale          bool
	// Index, unless it is 0, makes the query wait for a greater one, for up to Wait or else 5 minutes.
	Index uint64
	Wait  time.Duration
}

// Watch returns the index of the response to a query. It fails where a real node would relay the request.
func (n *Node) Watch(ctx context.Context, q Query) (index uint64, err error) {
	read := &views.Query{
		Topic: viewproto.NewTopic(viewproto.Service, q.Service), Secret: q.Token, After: q.Index, Until: time.Now().Add(cmp.Or(q.Wait, 5*time.Minute)),
	}
	if q.Stale {
		read.Mode = views.Stale
	}
	result, err := n.store.Read(ctx, read)
	return result.Meta.Index, err
}

// oneServer implements views.Servers.
type oneServer struct {
	address   string
	transport http.RoundTripper
}

func (s oneServer) Choose(context.Context) (string, bool) { return s.address, true }
func (s oneServer) Ready() bool                           { return true }

func (s oneServer) Dial(ctx context.Context, server string) (io.ReadWriteCloser, error) {
	return viewproto.Dial(ctx, s.transport, server)
}
