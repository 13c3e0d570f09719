// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package viewtest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/views"
)

// holdTimeout is the default of performance.rpc_hold_timeout.
const holdTimeout = 7 * time.Second

// KeyConfig configures a KeyNode.
type KeyConfig struct {
	Node     string   // the name in its certificate
	Source   net.Addr // of its connections
	Servers  []string // host:port of their server ports
	Security peernet.Security
	Token    string
	Stale    bool // keys are read with ?stale
}

// A KeyNode is a simulated client node that also has the relay of a real one: it chooses and probes its server, fails over,
// relays what no view serves, and watches its own entry in the catalog. It is safe for concurrent use.
type KeyNode struct {
	token string
	mode  views.Mode
	relay *relay.Relay
	store *views.Store
	stop  func()
}

// StartKeyNode starts a node. The caller must call Close.
func StartKeyNode(cfg KeyConfig) *KeyNode {
	log := hclog.NewNullLogger()
	ctx, cancel := context.WithCancel(context.Background())
	mux := peernet.NewMux(peernet.Options{Node: cfg.Node, Network: hostNetwork{source: cfg.Source}, Security: cfg.Security, Logger: log})
	transport := relay.NewTransport(ctx, func(ctx context.Context, address string) (net.Conn, error) {
		return mux.Dial(ctx, peernet.Peer{Addr: address}, peernet.Route{Kind: peernet.KindAPI})
	})
	members := &relay.Members{
		Node:     cfg.Node,
		Seeds:    func(context.Context) []string { return cfg.Servers },
		Gossiped: func() map[string]string { return nil },
	}
	members.Relay = &relay.Relay{
		Context: ctx, Servers: members.List, Window: holdTimeout, Logger: log, Transport: transport, Conns: transport,
	}
	n := &KeyNode{token: cfg.Token, mode: views.Leader, relay: members.Relay}
	if cfg.Stale {
		n.mode = views.Stale
	}
	n.store = views.New(views.Config{Servers: views.RelayServers{Members: members}, Logger: log, Window: holdTimeout, Discard: true})
	var wg sync.WaitGroup
	wg.Go(func() { members.Run(ctx) })
	wg.Go(func() { n.store.Run(ctx) })
	wg.Go(func() { n.watchOwnEntry(relay.InBackground(ctx), cfg.Node) })
	n.stop = func() {
		cancel()
		wg.Wait()
		mux.Close()
	}
	return n
}

// Close drops the node's connections.
func (n *KeyNode) Close() { n.stop() }

// Watch returns the index of a read of a key that waits for a greater index than after.
func (n *KeyNode) Watch(ctx context.Context, key string, after uint64) (uint64, error) {
	if after > 0 {
		result, err := n.store.Read(ctx, &views.Query{
			Topic: viewproto.NewTopic(viewproto.Key, key), Secret: n.token, Mode: n.mode,
			After: after, Until: time.Now().Add(5 * time.Minute),
		})
		if !errors.Is(err, views.ErrNoView) {
			return result.Meta.Index, err
		}
		ctx = views.ForRelay(ctx, err)
	}
	return n.relayed(ctx, "/v1/kv/"+key, after, n.mode)
}

func (n *KeyNode) watchOwnEntry(ctx context.Context, name string) {
	var index uint64
	for {
		index, _ = n.relayed(ctx, "/v1/health/node/"+name, index, views.Stale) // a real node only retries, too
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return
		}
	}
}

func (n *KeyNode) relayed(ctx context.Context, path string, after uint64, mode views.Mode) (uint64, error) {
	url := fmt.Sprintf("http://cluster%s?index=%d", path, after)
	if mode == views.Stale {
		url += "&stale"
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return 0, err
	}
	req.Header.Set("X-Consul-Token", n.token)
	resp, err := n.relay.RoundTrip(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err
	}
	if resp.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("%s: %s: %.200s", path, resp.Status, body)
	}
	return strconv.ParseUint(resp.Header.Get("X-Consul-Index"), 10, 64)
}

// A hostNetwork dials from one address.
type hostNetwork struct {
	peernet.TCP
	source net.Addr
}

func (n hostNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	dialer := net.Dialer{LocalAddr: n.source, KeepAliveConfig: peernet.KeepAlive}
	return dialer.DialContext(ctx, "tcp", address)
}
