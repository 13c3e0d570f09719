// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// gossipProblems returns what hinders gossip. It reads memory only.
func (f *Frontend) gossipProblems(pool *gossip.Pool) (found []api.Problem) {
	if err := pool.KeyringErr(); err != nil {
		found = append(found, api.Problem{Kind: string(health.Other), What: "this node does not gossip", Why: err.Error(), Next: "Gossip starts within a minute after the file is restored"})
	}
	if pool.UDPBlocked() {
		found = append(found, api.Problem{
			Kind: string(health.UDPBlocked), What: "gossip needs a new connection for most probes",
			Why: "most nodes do not respond over UDP", Next: "To save CPU time, open the ports that holdfast members shows for UDP between all nodes",
		})
	}
	return append(found, blockedPortProblems(f.opts.Node, pool.Unreachable())...)
}

// blockedPortProblems returns one problem if the node self is unreachable, and one for all others.
func blockedPortProblems(self string, unreachable []gossip.Seed) (found []api.Problem) {
	var others []api.Subject
	var ports []string
	for _, node := range unreachable {
		_, port, _ := net.SplitHostPort(node.Address) // a server has dialed it
		if node.Name == self {
			found = append(found, api.Problem{
				Kind: string(health.PortBlocked), What: "other nodes cannot connect to this node, and take it for failed",
				Why: "a server that it reaches got no response at " + node.Address, Next: gossip.OpenPort(port),
			})
			continue
		}
		ports = append(ports, port)
		others = append(others, api.Subject{Type: api.SubjectNode, Name: node.Name, Detail: fmt.Sprintf("%s at %s", node.Name, node.Address)})
	}
	if len(others) == 0 {
		return found
	}
	slices.Sort(ports)
	return append(found, *health.About(api.Problem{
		Kind: string(health.PortBlocked), What: "this server cannot connect to nodes that are running, and takes them for failed",
		Next: gossip.OpenPort(strings.Join(slices.Compact(ports), " or ")),
	}, others...))
}
