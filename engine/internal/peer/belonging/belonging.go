// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package belonging decides which cluster a node belongs to. It has one pure function, Decide, which serves the search of a client
// node, the join of an empty server, and the claim on a server that has bootstrapped a second cluster.
//
// Clouds give the address of a terminated machine to the next one, and often derive its name from that address. One address or
// name is therefore never evidence. A wrong decision cannot be undone, because the other cluster acknowledges writes and grants
// locks. Without evidence a node stays where it is, and the Verdict names the cluster to which an operator may move it.
//
// A cluster of another datacenter or name is never accepted. Among the others, the evidence depends on what the node knows:
//
//   - A node that remembers a cluster stays with it, or follows its successor (successor.go).
//   - A node that remembers none has only its configuration (first.go).
//   - A server that is alone in its cluster yields to one that has it as a member (claim.go).
package belonging

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

// A Node is what a node knows about itself.
type Node struct {
	// Self is the name and address of a server. It is zero for a client node.
	Self contract.Server
	// Cluster, ClusterID and Datacenter are what the node requires of its cluster. An empty field requires nothing.
	Cluster, ClusterID, Datacenter string
	// Configured are the addresses that retry_join resolves to.
	Configured []string
	// Authenticated means that every server that responds has proved the node's gossip key, or has a certificate of its CA.
	Authenticated bool
	// Founder is set for an empty server that may be meant to bootstrap a cluster with other empty ones.
	Founder bool

	// Former is the cluster that a client node remembers, or zero.
	Former Former
	// BootstrappedAt is set for a server that is alone in its cluster. It is the address at which it has bootstrapped that cluster.
	BootstrappedAt string
}

// Former is what a client node remembers of its cluster.
type Former struct {
	ID      string
	Servers []contract.Server // a name may be empty
	// ServedAt is a time at which the cluster was still ready, or zero if the node knows none.
	ServedAt time.Time
	// WatchedSince is when the node's process started. The cluster may have served until then.
	WatchedSince time.Time
	// Absent is how long the node's searches have found only other clusters.
	Absent time.Duration
	// Redirected means that an operator has replaced all entries of retry_join since. The responses are then those of the new ones.
	Redirected bool
}

// A Response is what a server has said about itself and its cluster.
type Response struct {
	// Server has the name that it has given, and the address at which it was asked.
	contract.Server
	// ClusterID is empty if the server has no cluster yet. Datacenter is empty if its release does not report it.
	Cluster, ClusterID, Datacenter string
	Origin                         api.Origin
	// Servers are the members of its cluster. Known has further addresses at which it looks for them, such as its retry_join.
	Servers []contract.Server
	Known   []string
	// Founder is as in Node.
	Founder bool
	// Chosen means that an operator has asked the two nodes to join.
	Chosen bool
	// TooOld means that it runs a release before the previous one.
	TooOld bool
}

// Evidence is the reason why a node belongs to a cluster. It completes a sentence that starts with "because".
type Evidence string

// The kinds of evidence.
const (
	None          Evidence = ""
	SameID        Evidence = "that cluster has the ID that the node remembers"
	Continues     Evidence = "that cluster continues the former one"
	InPlace       Evidence = "a new cluster has taken the place of most of its servers"
	Redirected    Evidence = "an operator has replaced its retry_join"
	Chosen        Evidence = "an operator has joined it to that cluster"
	MostAddresses Evidence = "most of its configured addresses lead to that cluster"
	OnlyCluster   Evidence = "its configured addresses lead to no other cluster"
	Member        Evidence = "it is a member of that cluster"
)

// A Verdict is the result of Decide.
type Verdict struct {
	Evidence Evidence
	// ClusterID is the cluster that the node belongs to, and Address that of one of its servers. Without Evidence, they are
	// those of a cluster to which an operator may move the node, or empty.
	ClusterID, Address string
	// Why explains why a cluster that has responded is not accepted.
	Why string
	// Pending means that the cluster has the evidence, and that only Patience is not over yet.
	Pending bool
}

// Decide returns the cluster that a node belongs to, given the responses to its search.
func Decide(n *Node, responses []Response) Verdict {
	verdict := n.weigh(responses)
	// Servers that are too old are weighed like others, or a neighbour could take the place of the node's own cluster.
	ofVerdict := slices.DeleteFunc(slices.Clone(responses), func(r Response) bool { return r.ClusterID != verdict.ClusterID || n.foreign(&r) != "" })
	if verdict.Evidence != None && len(ofVerdict) > 0 && !slices.ContainsFunc(ofVerdict, func(r Response) bool { return !r.TooOld }) {
		return Verdict{Why: n.Refuses(&ofVerdict[0])}
	}
	return verdict
}

// weigh is Decide without regard to releases.
func (n *Node) weigh(responses []Response) Verdict {
	clusters, refusals := n.clustersIn(responses)
	switch {
	case len(clusters) == 0:
		return Verdict{Why: strings.Join(slices.Sorted(slices.Values(refusals)), "; ")}
	case n.BootstrappedAt != "":
		return n.claimant(clusters)
	case n.Former.ID != "":
		return n.successor(clusters, responses)
	}
	return n.first(clusters, responses)
}

// clustersIn groups the responses by cluster, the largest first. refusals has the reasons why the node ignores the others.
func (n *Node) clustersIn(responses []Response) (clusters []cluster, refusals []string) {
	for i := range responses {
		r := &responses[i]
		if why := n.foreign(r); why != "" {
			refusals = append(refusals, why)
		} else if r.ClusterID != "" {
			clusters = addResponse(clusters, r)
		}
	}
	slices.SortFunc(clusters, func(a, b cluster) int { return cmp.Or(len(b)-len(a), strings.Compare(a.id(), b.id())) })
	return clusters, refusals
}

// Refuses returns why the node never accepts the server of a response, not even from an operator, or the empty string.
func (n *Node) Refuses(r *Response) string {
	why := n.foreign(r)
	if why == "" && r.TooOld {
		return fmt.Sprintf("%s runs a release before %v: upgrade all servers to %[2]v first, or start the former binary on this node", r.Address, build.Previous)
	}
	return why
}

// foreign returns why the server of a response cannot belong to the node's cluster, or the empty string.
func (n *Node) foreign(r *Response) string {
	differ := func(want, got string) bool { return want != "" && got != "" && want != got }
	switch {
	case r.Origin.YieldsTo != "":
		return r.Address + " has stopped serving a second cluster"
	case differ(strings.ToLower(n.Datacenter), strings.ToLower(r.Datacenter)):
		return fmt.Sprintf("%s is in the datacenter %.64q, but this node is in %q", r.Address, r.Datacenter, n.Datacenter)
	case differ(n.Cluster, r.Cluster):
		return fmt.Sprintf("%s belongs to the cluster %.64q, but this node belongs to %q", r.Address, r.Cluster, n.Cluster)
	case differ(n.ClusterID, r.ClusterID):
		return fmt.Sprintf("%s belongs to the cluster with the ID %.64q, but cluster.id of this node is %s", r.Address, r.ClusterID, n.ClusterID)
	}
	return ""
}

// A cluster is the responses of one cluster's servers, sorted by address. It is never empty.
type cluster []*Response

func addResponse(clusters []cluster, r *Response) []cluster {
	i := slices.IndexFunc(clusters, func(c cluster) bool { return c.id() == r.ClusterID })
	if i < 0 {
		return append(clusters, cluster{r})
	}
	clusters[i] = append(clusters[i], r)
	slices.SortFunc(clusters[i], func(a, b *Response) int { return strings.Compare(a.Address, b.Address) })
	return clusters
}

func (c cluster) id() string { return c[0].ClusterID }

func (c cluster) accept(e Evidence) Verdict {
	return Verdict{Evidence: e, ClusterID: c.id(), Address: c[0].Address}
}

// doubt returns the verdict for a cluster without evidence. The reason continues a sentence about that cluster.
func (c cluster) doubt(reason string) Verdict {
	v := c.accept(None)
	v.Why = fmt.Sprintf("the cluster with the ID %.64q responds at %s, but %s", v.ClusterID, v.Address, reason)
	return v
}

// separators removes the characters between the parts of an address, also as a host name spells them.
var separators = strings.NewReplacer(".", "", ":", "", "-", "", "_", "")

// hasOwnName reports whether a server's name says more than its address. A name such as ip-10-0-0-2 does not, because every
// machine at that address gets it.
func hasOwnName(s contract.Server) bool {
	at, err := netip.ParseAddrPort(s.Address)
	if err != nil {
		return s.Name != ""
	}
	return s.Name != "" && !strings.Contains(separators.Replace(strings.ToLower(s.Name)), separators.Replace(at.Addr().String()))
}
