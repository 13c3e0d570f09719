// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"cmp"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

// Addresses are where a node is reached, as host:port.
type Addresses struct {
	// Server is the advertised address of the server port, which also carries gossip.
	Server string
	// DNS is empty if the node serves no DNS. Domain is consul by default.
	DNS, Domain string
}

// debugConfig has the fields of Consul's runtime configuration that its clients read. A disabled port is -1.
type debugConfig struct {
	Datacenter, PrimaryDatacenter, NodeName, NodeID, Version string
	ServerMode, ACLsEnabled, ConnectEnabled                  bool
	AdvertiseAddrLAN, SerfAdvertiseAddrLAN, DNSDomain        string
	ServerPort, SerfPortLAN, DNSPort, GRPCPort, GRPCTLSPort  int
	DNSAddrs                                                 []string
}

func (h *handler) debugConfig(s *api.NodeStores) debugConfig {
	a := h.addresses
	host, port := contract.SplitAddress(a.Server)
	c := debugConfig{
		Datacenter: h.datacenter, PrimaryDatacenter: h.datacenter, NodeName: s.Node, NodeID: s.NodeID, Version: build.ConsulVersion, ServerMode: h.relay == nil,
		AdvertiseAddrLAN: host, SerfAdvertiseAddrLAN: "tcp://" + a.Server, ServerPort: port, SerfPortLAN: port,
		DNSDomain: strings.TrimSuffix(cmp.Or(a.Domain, "consul"), ".") + ".", DNSPort: -1, DNSAddrs: []string{}, GRPCPort: -1, GRPCTLSPort: -1,
	}
	c.ACLsEnabled, _ = h.access.On()
	if a.DNS != "" {
		_, c.DNSPort = contract.SplitAddress(a.DNS)
		c.DNSAddrs = []string{"tcp://" + a.DNS, "udp://" + a.DNS}
	}
	return c
}
