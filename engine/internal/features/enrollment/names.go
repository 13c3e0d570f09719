// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package enrollment

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/catalog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
)

// Cluster is every source of node names.
type Cluster struct {
	Servers []contract.Server
	Members []gossip.Member
	Catalog kv.Catalog
}

// checkName returns why the holder of a key, at an IP address, cannot have a name, or nil.
//
// A live node renews by using the key that it gossips. If all servers have restarted and the node cannot rejoin without a new
// certificate, gossip does not know that key, and the node is recognized by its address in the catalog.
func (c Cluster) checkName(name, keyID, source string) *enrollproto.Refusal {
	same := func(other string) bool { return strings.EqualFold(other, name) }
	if slices.ContainsFunc(c.Servers, func(s contract.Server) bool { return same(s.Name) }) ||
		slices.ContainsFunc(c.Members, func(m gossip.Member) bool { return same(m.Name) && m.Tags["role"] == "consul" }) ||
		slices.ContainsFunc(c.Catalog.Service(contract.ServersName), func(e api.ServiceEntry) bool { return same(e.Node.Node) }) {
		return &enrollproto.Refusal{Why: fmt.Sprintf("%q is the name of a server", name), Next: "Set another node_name."}
	}
	gossiped, renews, taken := false, false, false
	for _, m := range c.Members {
		gossiped = gossiped || same(m.Name)
		if m.Name == name && m.Tags[gossip.KeyTag] == keyID {
			renews = true
		} else if same(m.Name) && (m.Status == gossip.Alive || m.Status == gossip.Leaving) {
			taken = true
		}
	}
	// This server's gossip may be incomplete, and external nodes are only in the catalog.
	if node, registered := c.Catalog.Node(name); registered && !renews {
		check, member := catalog.SerfHealth(c.Catalog.ChecksOf(node.Node))
		rejoins := member && !gossiped && node.Node == name && node.Address == source
		taken = taken || check.Status != api.HealthCritical && !rejoins
	}
	if taken {
		return &enrollproto.Refusal{Why: fmt.Sprintf("another node named %q is alive", name), Next: "Set another node_name, or wait until that node has left or failed.", Temporary: true}
	}
	return nil
}
