// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package contract

import (
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// Members are the servers of a partition, as its leader sees them.
type Members struct {
	// Index increases when a server joins, leaves, or changes in a field that is not volatile.
	Index   uint64
	Leader  string // ID of the server
	Term    uint64
	Servers []Member // in the order of raft's configuration
	// Size is the number of servers before the recent changes, the last of which was at Resized. Servers in excess of it may
	// replace failed ones. It is 0 if the leader does not report it.
	Size    int       `json:",omitzero"`
	Resized time.Time `json:",omitzero"`
}

// A Member is one server of a partition.
type Member struct {
	ID      string // in raft's configuration
	Node    string
	NodeID  string // empty until the server has reported it, like Version
	Address string // host:port of its server port
	Version string
	// Locality is the server's location, such as region=us-east4,zone=us-east4-a, or empty.
	Locality string
	Voter    bool
	// Alive reports whether the server has acknowledged the leader within the last few seconds.
	Alive                    bool
	CreateIndex, ModifyIndex uint64 // values of Members.Index

	// The remaining fields are volatile. Healthy reports whether the server responds promptly, lags little and is not
	// waiting for its vote, so that the leader can count on it. Since is when that last changed.
	Healthy             bool
	Since               time.Time
	Silent              time.Duration // since its latest acknowledgement
	LastTerm, LastIndex uint64        // of its log; 0 if the leader does not know them yet
}

// Tolerance returns the number of healthy voters that can fail without losing quorum.
func Tolerance(all []Member) int {
	voters, healthy := 0, 0
	for _, m := range all {
		if m.Voter {
			voters++
			if m.Healthy {
				healthy++
			}
		}
	}
	return health.FailureTolerance(voters, healthy)
}

// AllHealthy reports whether servers are known, and all are healthy.
func AllHealthy(all []Member) bool {
	return len(all) > 0 && !slices.ContainsFunc(all, func(m Member) bool { return !m.Healthy })
}

// SerfHealth is the ID of the health check that reports whether a node is alive.
const SerfHealth = "serfHealth"

// ServersName is the name of the service that all servers provide, and its ID on every node.
const ServersName = "consul"

// Registration returns the catalog entry of a server: its node, its serfHealth check and its service.
func (m *Member) Registration(datacenter string) api.CatalogRegistration {
	host, port := SplitAddress(m.Address)
	r := NodeRegistration(m.Node, m.NodeID, host, datacenter, m.Alive)
	r.Service = &api.NodeService{
		ID: ServersName, Service: ServersName, Port: port,
		Meta: map[string]string{"version": build.ConsulVersion, "holdfast_version": m.Version, "raft_version": "3", "non_voter": strconv.FormatBool(!m.Voter)},
	}
	return r
}

// NodeRegistration returns the catalog entry of a node with its serfHealth check.
func NodeRegistration(node, id, host, datacenter string, alive bool) api.CatalogRegistration {
	r := api.CatalogRegistration{
		ID: id, Node: node, Address: host, Datacenter: datacenter,
		TaggedAddresses: map[string]string{"lan": host, "wan": host},
		NodeMeta:        NodeMeta(),
		Check:           &api.HealthCheck{CheckID: SerfHealth, Name: "Serf Health Status", Status: api.HealthPassing, Output: "Agent alive and reachable"},
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		family := "ipv4"
		if ip.Is6() {
			family = "ipv6"
		}
		r.TaggedAddresses["lan_"+family], r.TaggedAddresses["wan_"+family] = host, host
	}
	if !alive {
		r.Check.Status, r.Check.Output = api.HealthCritical, "Agent not live or unreachable"
	}
	return r
}

// SplitAddress splits host:port. The port is 0 if it is missing.
func SplitAddress(address string) (host string, port int) {
	host, text, err := net.SplitHostPort(address)
	if err != nil {
		return address, 0
	}
	port, _ = strconv.Atoi(text) // 0 for a named port
	return host, port
}

// NodeMeta returns the metadata of a node. Clients compare its version with Consul's releases.
func NodeMeta() map[string]string {
	return map[string]string{"consul-network-segment": "", "consul-version": build.ConsulVersion}
}
