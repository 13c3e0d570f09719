// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"context"
	"fmt"
	"net"
	"net/http/httptrace"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// A fleet consists of idle client nodes without disks. Their addresses and their retry_join never change.
type fleet struct {
	nodes  []*fleetNode
	atRest offered // during loadWindow before the first event

	// For a fleet that enrolls.
	caFile       string
	renewing     sync.WaitGroup
	stopRenewing context.CancelFunc
}

// A fleetNode is also its own node.Network, which counts all traffic to the servers except gossip.
type fleetNode struct {
	*virtual.Port
	name     string
	security node.Security // nil without TLS
	client   *node.Client  // nil until it has started

	dials, bytes atomic.Int64
	opened       atomic.Int64 // connections since the cluster last settled
}

// Dial implements node.Network.
func (n *fleetNode) Dial(ctx context.Context, address string) (net.Conn, error) {
	if httptrace.ContextClientTrace(ctx) == nil { // the relay traces its requests, and gossip does not use HTTP
		return n.Port.Dial(ctx, address)
	}
	n.dials.Add(1)
	conn, err := n.Port.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	n.opened.Add(1)
	return &fleetConn{conn, n}, nil
}

type fleetConn struct {
	net.Conn
	node *fleetNode
}

// Write implements net.Conn.
func (c *fleetConn) Write(b []byte) (int, error) {
	c.node.bytes.Add(int64(len(b)))
	return c.Conn.Write(b)
}

func (w *world) addFleet() {
	for i := 1; i <= w.config.Fleet; i++ {
		name := fmt.Sprint("fleet-", i)
		w.net.Move(map[string]string{name: fmt.Sprint("127.1.0.", i)})
		w.fleet.nodes = append(w.fleet.nodes, &fleetNode{Port: w.net.Attach(name), name: name})
	}
}

// nodeNames returns the names of all machines that can run a node.
func (w *world) nodeNames() []string {
	names := namesOf(w.all)
	for _, n := range w.fleet.nodes {
		names = append(names, n.name)
	}
	return names
}

func (w *world) startFleet() {
	var join []string
	for _, s := range w.members() {
		join = append(join, s.address())
	}
	var ctx context.Context
	ctx, w.fleet.stopRenewing = context.WithCancel(context.Background())
	for _, n := range w.fleet.nodes {
		var err error
		gossip := &node.Gossip{Join: join}
		if w.config.Enroll {
			if gossip.KeyID, err = w.enroll(ctx, n, join); err != nil {
				w.Fail("enrolling %s: %v", n.name, err)
				return
			}
		}
		n.client, err = node.StartClient(node.Config{
			Cluster: "test", ClusterID: clusterID, Node: n.name, NodeID: "node-" + n.name, Security: n.security,
			AdvertiseAddress: w.net.IP(n.name) + ":8300", Network: n, ListenHTTP: n.Listen,
			Gossip: gossip, Logger: hclog.NewNullLogger(),
		}, "")
		if err != nil {
			w.Fail("starting %s: %v", n.name, err)
		}
	}
	w.measureFleetAtRest()
}

func (w *world) stopFleet() {
	w.fleet.stopRenewing()
	w.fleet.renewing.Wait()
	for _, n := range w.fleet.nodes {
		if n.client == nil {
			continue
		}
		if err := n.client.Shutdown(context.Background()); err != nil {
			w.Fail("stopping %s: %v", n.name, err)
		}
		n.Die(false)
	}
}
