// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agenthttp

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// agentMember is one node in the response of /v1/agent/members.
type agentMember struct {
	Name        string
	Addr        string
	Port        int
	Tags        map[string]string
	Status      int
	ProtocolMin int
	ProtocolMax int
	ProtocolCur int
	DelegateMin int
	DelegateMax int
	DelegateCur int
	// Source is a Holdfast extension. It is "gossip" or "raft", depending on where the member is known from.
	Source string
}

// Values of agentMember.Status.
const (
	memberAlive  = 1
	memberFailed = 4
)

func (e *Endpoints) memberOf(m *contract.Member) agentMember {
	host, port := contract.SplitAddress(m.Address)
	out := agentMember{
		Name: m.Node, Addr: host, Port: port, Status: memberAlive, Source: "raft",
		Tags: map[string]string{
			"role": "consul", "dc": e.node.Datacenter, "id": m.NodeID, "build": m.Version, "port": strconv.Itoa(port), "raft_vsn": "3", "vsn": "2",
		},
		ProtocolMin: 1, ProtocolMax: 5, ProtocolCur: 2, DelegateMin: 2, DelegateMax: 5, DelegateCur: 4,
	}
	if !m.Alive {
		out.Status = memberFailed
	}
	return out
}

// Members responds with this node's latest view of the members. It does not need a leader.
func (e *Endpoints) Members(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	known, err := e.knownServers(r, p)
	if err != nil {
		return err
	}
	var wan []agentMember
	if p.WAN { // it waits for other datacenters, so it cannot have a turn
		wan = e.allServers(r.Context(), e.members(known))
	}
	id, err := e.guard.Identity(r.Context())
	if err != nil {
		return err
	}
	return request.WriteList(w, r, p, func(l *request.List[agentMember]) error {
		all := wan
		if !p.WAN {
			if err := l.Visit(e.countMembers() * entryEffort); err != nil {
				return err
			}
			all = e.members(known)
		}
		return l.AddAll(authz.FilterReadable(r.Context(), all, func(m *agentMember) bool { return id.May(aclrules.Node, m.Name, aclrules.Read) }))
	})
}

func (e *Endpoints) countMembers() int {
	if pool := e.node.Pool(); pool != nil {
		return len(pool.Members())
	}
	return 0
}

// members returns the nodes that gossip, or else the known servers.
func (e *Endpoints) members(known []contract.Member) []agentMember {
	if pool := e.node.Pool(); pool != nil {
		return e.gossiped(pool, known)
	}
	if e.node.Relays && len(known) == 0 { // a client node that has not joined yet
		s := e.cfg.Backend.Stores()
		return []agentMember{e.loneMember(&s)}
	}
	all := make([]agentMember, 0, len(known))
	for i := range known {
		all = append(all, e.memberOf(&known[i]))
	}
	return all
}

// loneMember describes a client node that does not gossip yet.
func (e *Endpoints) loneMember(s *api.NodeStores) agentMember {
	m := e.memberOf(&contract.Member{Node: s.Node, Address: e.cfg.Addresses.Server, Alive: true})
	m.Tags = map[string]string{"role": "node", "dc": e.node.Datacenter, "id": s.NodeID, "build": s.Version, "vsn": "2"}
	m.Source = "gossip"
	return m
}

// knownServers returns the servers that are known to this node.
func (e *Endpoints) knownServers(r *http.Request, p *request.Params) ([]contract.Member, error) {
	if e.node.Relays {
		return nil, nil // a client node learns them from gossip
	}
	all, _, err := e.cfg.Backend.Members(r.Context(), p.Partition, contract.Stale)
	return all.Servers, err
}

// Joiner is a Backend that does not gossip until it has reached a server.
type Joiner interface {
	// AwaitsJoin reports whether the node has never been given the address of a server.
	AwaitsJoin() bool
	// JoinCluster joins the cluster of the server at host:port.
	JoinCluster(ctx context.Context, address string) error
}

// Mover is a Backend that an operator can move to another cluster.
type Mover interface {
	// MoveToCluster abandons the node's cluster for that of the server at host:port.
	MoveToCluster(ctx context.Context, address string) error
}

// defaultServerPort is used for an address without a port.
const defaultServerPort = "8300"

// withPorts returns the addresses to try. Without a port, the host may be a server, or a client node that listens only on the
// gossip port. As in Consul, that is assumed to be the same as this node's.
func withPorts(address, gossipPort string) []string {
	if _, _, err := net.SplitHostPort(address); err == nil {
		return []string{address}
	}
	host := strings.Trim(address, "[]")
	all := []string{net.JoinHostPort(host, defaultServerPort)}
	if gossipPort != "" && gossipPort != defaultServerPort {
		all = append(all, net.JoinHostPort(host, gossipPort))
	}
	return all
}

// Join is PUT /v1/agent/join/ADDRESS.
func (e *Endpoints) Join(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	pool := e.node.Pool()
	switch {
	case pool == nil && e.cfg.Joiner == nil:
		return e.node.NoPool()
	case p.Rest == "":
		return request.BadRequest("Missing address to join")
	case p.WAN:
		return errNoWAN
	case p.OtherCluster && e.cfg.Mover == nil:
		return request.BadRequest("only a client node can move to another cluster. To move a server, stop it, move its data aside, and change its retry_join")
	}
	var failures []string
	for _, address := range withPorts(p.Rest, e.cfg.GossipPort) {
		err := e.join(r.Context(), pool, address, p.OtherCluster)
		if err == nil {
			w.WriteHeader(http.StatusOK)
			return nil
		}
		if errors.Is(err, contract.ErrRefused) {
			return err
		}
		failures = append(failures, fmt.Sprintf("%s: %v", address, err))
	}
	return request.Error(http.StatusInternalServerError, "no cluster member responds at "+strings.Join(failures, "; or at "))
}

// join joins the node at one address. pool may be nil.
func (e *Endpoints) join(ctx context.Context, pool *gossip.Pool, address string, otherCluster bool) error {
	switch {
	case otherCluster:
		return e.cfg.Mover.MoveToCluster(ctx, address)
	case pool == nil:
		return e.cfg.Joiner.JoinCluster(ctx, address)
	}
	_, err := pool.Join([]gossip.Seed{{Address: address}})
	if err == nil || e.cfg.Joiner == nil {
		return err
	}
	// The address may be that of another cluster, which may have replaced the node's.
	if reason := e.cfg.Joiner.JoinCluster(ctx, address); reason == nil || errors.Is(reason, contract.ErrRefused) {
		return reason
	}
	return err
}

// ForceLeave is PUT /v1/agent/force-leave/NODE.
func (e *Endpoints) ForceLeave(w http.ResponseWriter, _ *http.Request, p *request.Params) error {
	pool := e.node.Pool()
	switch {
	case pool == nil && e.cfg.Joiner == nil:
		return e.node.NoPool()
	case p.Rest == "":
		return request.BadRequest("Missing node name")
	case p.WAN:
		return errNoWAN
	case pool == nil: // it has not joined yet
		return request.Error(http.StatusInternalServerError, fmt.Sprintf("agent: %v '%s'", gossip.ErrUnknown, p.Rest))
	}
	if err := pool.ForceLeave(p.Rest, p.Prune); err != nil {
		if errors.Is(err, gossip.ErrUnknown) {
			err = request.Error(http.StatusInternalServerError, "agent: "+err.Error()) // clients compare the text
		}
		return err
	}
	w.WriteHeader(http.StatusOK)
	return nil
}

// leaveTime is how long a node may take to leave.
const leaveTime = 15 * time.Second

// Leave makes the node leave the cluster and exit. The response body describes what the node had to keep; Consul's
// is always empty.
func (e *Endpoints) Leave(w http.ResponseWriter, r *http.Request, _ *request.Params) error {
	if e.cfg.Stop == nil {
		return request.Error(http.StatusNotImplemented, "this node does not support leave requests: stop its process")
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), leaveTime) // continue even if the client disconnects
	defer cancel()
	err := e.cfg.Backend.Leave(ctx)
	w.Header()["Content-Type"], w.Header()["X-Content-Type-Options"] = request.TextType, request.Nosniff
	if err != nil {
		_, _ = w.Write([]byte(err.Error())) // fails only if the client disconnected
	}
	_ = http.NewResponseController(w).Flush()
	e.cfg.Stop()
	return nil
}

// gossiped returns the gossip members in the format of /v1/agent/members. Servers that do not gossip are added from the
// raft configuration.
func (e *Endpoints) gossiped(pool *gossip.Pool, servers []contract.Member) []agentMember {
	var all []agentMember
	there := map[string]bool{}
	for _, m := range pool.Members() {
		host, port := contract.SplitAddress(m.Address)
		there[m.Name] = true
		all = append(all, agentMember{
			Name: m.Name, Addr: host, Port: port, Tags: m.Tags, Status: int(m.Status), Source: "gossip",
			ProtocolMin: int(m.ProtocolMin), ProtocolMax: int(m.ProtocolMax), ProtocolCur: int(m.ProtocolCur),
			DelegateMin: int(m.DelegateMin), DelegateMax: int(m.DelegateMax), DelegateCur: int(m.DelegateCur),
		})
	}
	for i := range servers {
		if !there[servers[i].Node] {
			all = append(all, e.memberOf(&servers[i]))
		}
	}
	return all
}

var errNoWAN = request.Unsupported("WAN gossip pools (?wan)", "list other datacenters in other_datacenters, or in retry_join_wan of consul agent")

const (
	// remoteMembersTimeout is the timeout for listing the members of another datacenter.
	remoteMembersTimeout = 2 * time.Second
	maxMembers           = 16 << 20
)

// allServers returns the servers of all datacenters, with the datacenter appended to each name. It omits datacenters
// that do not respond.
func (e *Endpoints) allServers(ctx context.Context, here []agentMember) []agentMember {
	ctx, cancel := context.WithTimeout(ctx, remoteMembersTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	all := named(here, e.node.Datacenter)
	for name, there := range e.node.Datacenters() {
		wg.Go(func() {
			members, err := membersOf(ctx, there)
			if err != nil {
				e.node.Log.Debug("cannot list the members of another datacenter", "datacenter", name, "error", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			all = append(all, named(members, name)...)
		})
	}
	wg.Wait()
	slices.SortFunc(all, func(a, b agentMember) int { return strings.Compare(a.Name, b.Name) })
	return all
}

func named(members []agentMember, datacenter string) (all []agentMember) {
	for _, m := range members {
		if m.Tags["role"] == "consul" {
			m.Name += "." + datacenter
			all = append(all, m)
		}
	}
	return all
}

func membersOf(ctx context.Context, there request.RemoteDatacenter) (members []agentMember, err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://cluster/v1/agent/members", http.NoBody)
	if err != nil {
		return nil, err
	}
	resp, err := there.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }() // read-only
	return members, json.NewDecoder(io.LimitReader(resp.Body, maxMembers)).Decode(&members)
}
