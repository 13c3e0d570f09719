// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"context"
	"net"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
)

// Gossip configures how a node takes part in its cluster's gossip.
type Gossip struct {
	// Join lists addresses, as host:port, to contact in addition to those of the servers.
	Join []string
	// Lookup, if set, finds more addresses, from DNS or cloud labels. It is called repeatedly, and must return when ctx is
	// done.
	Lookup func(ctx context.Context) []string
	// Entries are the entries of retry_join that Lookup resolves. A client node uses them only to notice that they were changed.
	Entries []string
	// AwaitJoin is for a client node without Join and Lookup. It uses the members that it remembers, or else waits for
	// PUT /v1/agent/join.
	AwaitJoin bool
	// JoinEvery is the longest time between two attempts to join. The default is 30 s.
	JoinEvery time.Duration
	// Key encrypts gossip in addition to TLS. It has 16, 24 or 32 bytes and is the same on all nodes, or is nil. Without TLS, it also
	// protects the server port, unless SparesServerPort is set.
	Key              []byte
	SparesServerPort bool
	// BacksCertificates refuses a caller without Key although its certificate names its role, as Consul does.
	BacksCertificates bool
	// AcceptUnencrypted and SendUnencrypted are the opposites of Consul's encrypt_verify_incoming and encrypt_verify_outgoing.
	AcceptUnencrypted, SendUnencrypted bool
	// RejoinAfterLeave makes a node that has left rejoin the members that it remembers at its next start.
	RejoinAfterLeave bool
	// ReconnectTimeout is how long a failed node is remembered. The default is 72 h.
	ReconnectTimeout time.Duration
	// AdvertiseReconnectTimeout, if set, is how long the other nodes remember this client node after it has failed.
	AdvertiseReconnectTimeout time.Duration
	// KeyID identifies the key of a client node that renews its own certificate.
	KeyID string
	// Probe is how often a node probes another one. The default is 1 s.
	Probe time.Duration
}

// JoinAddresses returns the addresses to contact for the cluster.
func JoinAddresses(ctx context.Context, g *Gossip) []string {
	all := slices.Clone(g.Join)
	if g.Lookup != nil {
		all = append(all, g.Lookup(ctx)...)
	}
	return all
}

// Configured returns the result of gossip's latest call of JoinAddresses. It does not block.
func (f *Frontend) Configured() []string {
	if configured := f.configured.Load(); configured != nil {
		return *configured
	}
	return nil
}

// A Role is the value of the gossip tag "role", as in Consul.
type Role string

// The roles of nodes.
const (
	RoleServer Role = "consul"
	RoleClient Role = "node"
)

// StartGossip joins the gossip pool, if that is configured. The pool remembers its members in dir, if it is not empty.
// servers returns further addresses to contact. It may be called concurrently with Drain.
func (f *Frontend) StartGossip(role Role, services *localstate.Agent, dir string, servers func() []contract.Server) {
	o, g := &f.opts, f.opts.Gossip
	if g == nil {
		return
	}
	tags := map[string]string{"role": string(role), "dc": o.Datacenter, "id": o.NodeID, "build": o.Version, "vsn": "2"}
	if role == RoleServer {
		_, tags["port"], _ = net.SplitHostPort(o.AdvertiseAddress) // validated
		tags["raft_vsn"] = "3"
	}
	if role == RoleClient && g.AdvertiseReconnectTimeout > 0 {
		tags[gossip.ReconnectTag] = g.AdvertiseReconnectTimeout.String()
	}
	if g.KeyID != "" {
		tags[gossip.KeyTag] = g.KeyID
	}
	if f.proof != peernet.NoProof {
		tags[gossip.ProofTag] = "1"
	}
	route := peernet.Route{Kind: peernet.KindGossip}
	pool := gossip.Start(gossip.Config{
		Services: func(yield func(string, []string) bool) {
			if role == RoleServer && !yield(contract.ServersName, nil) { // as the leader registers it
				return
			}
			for _, s := range services.Services(nil) {
				if !yield(s.Service, s.Tags) {
					return
				}
			}
		},
		Node: o.Node, Address: o.AdvertiseAddress, Tags: tags, Trust: f.trust(role), Key: g.Key, Dir: dir, Rejoin: g.RejoinAfterLeave,
		JoinEvery: g.JoinEvery, ReconnectTimeout: g.ReconnectTimeout, Probe: g.Probe, Logger: f.log.Named("gossip"),
		Socket: f.listenDatagrams(), Recheck: f.mux.Recheck, AcceptUnencrypted: g.AcceptUnencrypted, SendUnencrypted: g.SendUnencrypted,
		Dial: func(ctx context.Context, name, address string) (net.Conn, error) {
			return f.mux.Dial(ctx, peernet.Peer{ID: name, Addr: address}, route)
		},
		Seeds: func(ctx context.Context) (all []gossip.Seed) {
			for _, s := range servers() {
				all = append(all, gossip.Seed{Name: s.Name, Address: s.Address})
			}
			configured := JoinAddresses(ctx, g)
			f.configured.Store(&configured)
			for _, address := range configured {
				all = append(all, gossip.Seed{Address: address})
			}
			return all
		},
	})
	f.serveStatements(pool)
	f.mux.Handle(route, o.Node, pool.Take)
	f.gossip.Store(pool)
	if f.Draining().Err() != nil { // Drain may have missed it
		pool.Close()
	}
}

// listenDatagrams opens the server port for UDP. It returns nil if that is impossible.
func (f *Frontend) listenDatagrams() net.PacketConn {
	network, ok := f.opts.Network.(peernet.PacketNetwork)
	if !ok {
		return nil
	}
	socket, err := network.ListenPacket(f.opts.ServerAddress)
	if err != nil {
		f.log.Warn("cannot open the server port for UDP: gossip uses TCP, which needs more CPU time in a large cluster", "error", err)
		return nil
	}
	f.sockets.AddSocket(socket)
	return socket
}

// Gossip returns the gossip pool, or nil before StartGossip and without gossip.
func (f *Frontend) Gossip() *gossip.Pool { return f.gossip.Load() }

// GossipMembers returns the members of the gossip pool, or nil without a pool.
func (f *Frontend) GossipMembers() []gossip.Member {
	if pool := f.Gossip(); pool != nil {
		return pool.Members()
	}
	return nil
}

// Leave announces that the node is leaving gracefully.
func (f *Frontend) Leave(ctx context.Context) error {
	if pool := f.Gossip(); pool != nil {
		return pool.Leave(ctx)
	}
	return nil
}
