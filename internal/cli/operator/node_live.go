// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operator

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/sockerr"
)

// nodeLive is a node's status and liveness.
type nodeLive struct {
	nodeStatus
	// Server is the node's server RPC address, from the raft configuration.
	Server string `json:"server_address,omitempty"`
	Live   bool   `json:"live"`
	// Reason is a short cause for a node that is not live. Detail is the full explanation, with the leader's view and
	// the remedy.
	Reason string `json:"reason,omitempty"`
	Detail string `json:"detail,omitempty"`
	// Raft describes the node's server in the raft group of the default partition.
	Raft *raftView `json:"raft,omitempty"`
}

// raftView is one server's raft state, as reported by the node By.
type raftView struct {
	// By is the reporting node. It is the leader if the leader responds, and reports its group.
	By       string `json:"by"`
	ByLeader bool   `json:"by_leader"`
	Member   bool   `json:"member"` // listed in the raft configuration
	Voter    bool   `json:"voter"`
	// LastIndex is the last known index of the server's log, or 0 if unknown.
	LastIndex uint64 `json:"last_index"`
	// Behind is the number of entries by which the server lags the leader.
	Behind uint64 `json:"behind"`
}

func (v *raftView) voter() string {
	switch {
	case v == nil:
		return "-"
	case !v.Member:
		return "removed"
	case v.Voter:
		return "yes"
	}
	return "no"
}

func (v *raftView) behind() string {
	if v == nil || v.LastIndex == 0 {
		return "-"
	}
	return fmt.Sprint(v.Behind)
}

// liveness determines the liveness of each node, preserving their order.
func (o *observation) liveness() []nodeLive {
	group := o.group()
	var out []nodeLive
	for _, n := range o.nodes {
		l := nodeLive{nodeStatus: n}
		if n.NodeStores != nil && n.cluster != o.cluster {
			l.Reason = "another cluster"
			l.Detail = fmt.Sprintf("%s belongs to cluster %s (%s), and %s to %s (%s). Query each cluster separately.",
				n.Address, n.Cluster, n.ClusterID, o.first.Address, o.first.Cluster, o.cluster)
			out = append(out, l)
			continue
		}
		server := o.server(n.Name)
		l.Server = server.Address
		if isClient := n.NodeStores != nil && len(n.Stores) == 0 && server.Name == ""; !isClient {
			l.Raft = group.viewOf(n.Name)
		}
		l.Reason, l.Detail = o.whyNotLive(n, server)
		l.Live = l.Reason == ""
		if !l.Live && l.Raft != nil {
			l.Detail += " " + l.Raft.sentence(o.verdict.Leaders["default"] != "")
		}
		out = append(out, l)
	}
	return out
}

// server returns the named server, or the zero value.
func (o *observation) server(name string) surveyedServer {
	i := slices.IndexFunc(o.servers, func(s surveyedServer) bool { return s.Name == name })
	if i < 0 {
		return surveyedServer{}
	}
	return o.servers[i]
}

// whyNotLive returns empty strings for a node that is live.
func (o *observation) whyNotLive(n nodeStatus, server surveyedServer) (reason, detail string) {
	switch {
	case n.NodeStores != nil:
		return whyFailed(n)
	case n.err != nil:
		return classifyQueryError(n.err, n.Address)
	case server.Error == "":
		return "not found", n.Error + "."
	case server.Reason == reasonRefused:
		return reasonRefused, notListening(server.Address)
	}
	return cmp.Or(server.Reason, "unreachable"), fmt.Sprintf("%s cannot reach it at %s: %s. %s", o.observer, server.Address, server.Error, silenceCauses)
}

const (
	reasonRefused = "refused"
	silenceCauses = "Its machine or the network is down, or the process is stopped or blocked in the kernel."
)

func notListening(address string) string {
	return fmt.Sprintf("nothing is listening at %s, so no engine is serving there. See its log for why it exited, and restart it, "+
		"unless its process is still blocked on a stalled disk, which its agent's status reports.", address)
}

// reference returns the node at the first address in asked that responded, or nil.
func reference(asked []string, nodes []nodeStatus) *nodeStatus {
	for _, a := range asked {
		for i := range nodes {
			if nodes[i].NodeStores != nil && sameAddress(a, nodes[i].Address) {
				return &nodes[i]
			}
		}
	}
	return nil
}

// isRemote reports whether address has a non-loopback IP. Engines with certificates serve such addresses only over
// TLS.
func isRemote(address string) bool {
	host, _, err := net.SplitHostPort(address)
	ip := net.ParseIP(host)
	return err == nil && ip != nil && !ip.IsLoopback()
}

// classifyQueryError classifies the error of a status request from this machine.
func classifyQueryError(err error, address string) (reason, detail string) {
	var dns *net.DNSError
	var answer *api.Error
	var syntax *json.SyntaxError
	switch {
	case errors.Is(err, sockerr.Refused) && isRemote(address):
		reason = reasonRefused
		detail = fmt.Sprintf("nothing is listening at %s. An engine with certificates serves other machines only over TLS: retry "+
			"with its https address and a client certificate. If the engine has no certificates, it is not running: see its log.", address)
	case errors.Is(err, sockerr.Refused):
		reason = reasonRefused
		detail = notListening(address)
	case errors.Is(err, context.DeadlineExceeded):
		reason = fmt.Sprintf("no response within %v", nodeTimeout)
		detail = fmt.Sprintf("%s does not respond. %s", address, silenceCauses)
	case errors.As(err, &dns):
		reason = "unknown name"
		detail = fmt.Sprintf("%s: %v.", address, dns)
	case errors.As(err, &answer):
		reason = fmt.Sprintf("responds with %d", answer.Status)
		detail = fmt.Sprintf("%v. Another application, or an engine of another version, is listening there.", answer)
	case errors.As(err, &syntax):
		reason = "not an engine"
		detail = fmt.Sprintf("%s: %v. Another application is listening there.", address, err)
	default:
		reason = "unreachable"
		detail = fmt.Sprintf("%s: %v.", address, err)
	}
	return reason, detail
}

// whyFailed describes the failed partitions of a responding node. It returns empty strings if no partition has failed.
func whyFailed(n nodeStatus) (reason, detail string) {
	var failures []string
	for _, p := range n.Partitions() {
		if state, why := p.Verdict(); state == api.PartitionFailed {
			failures = append(failures, fmt.Sprintf("partition %s: %s", p.Name, why))
		}
	}
	if len(failures) == 0 {
		return "", ""
	}
	return "engine failed", strings.Join(failures, "; ") + ". See its log for details. Restart it once the cause is fixed."
}

// groupView is one node's view of the default partition's raft group.
type groupView struct {
	by       string
	byLeader bool
	last     uint64 // the leader's own last index, or 0 without a leader
	replicas []api.Replica
}

// group returns the leader's view. Without a leader or its report, it returns the configuration of the server
// that was asked, with the indexes that the servers report themselves.
func (o *observation) group() groupView {
	leader := o.verdict.Leaders["default"]
	v := groupView{by: o.listedBy}
	for _, s := range o.servers {
		v.replicas = append(v.replicas, api.Replica{Node: s.Name, Voter: s.Voter, LastIndex: lastIndex(o.report(s.Name))})
	}
	if report := o.report(leader); report != nil && len(report.Replicas) > 0 {
		v = groupView{by: leader, byLeader: true, replicas: report.Replicas}
	}
	for _, r := range v.replicas {
		if r.Node == leader {
			v.last = r.LastIndex
		}
	}
	return v
}

// report returns the report of a node of this cluster, or nil.
func (o *observation) report(name string) *api.NodeStores {
	i := slices.IndexFunc(o.nodes, func(n nodeStatus) bool { return n.Name == name && n.cluster == o.cluster })
	if i < 0 {
		return nil
	}
	return o.nodes[i].NodeStores
}

// lastIndex returns the end of a server's log in the default partition, or 0.
func lastIndex(report *api.NodeStores) uint64 {
	if report == nil {
		return 0
	}
	for _, p := range report.Partitions() {
		if p.Name == "default" {
			return p.LastIndex
		}
	}
	return 0
}

// viewOf returns nil if the group or the node's name is unknown.
func (v *groupView) viewOf(name string) *raftView {
	if len(v.replicas) == 0 || name == "" {
		return nil
	}
	view := &raftView{By: v.by, ByLeader: v.byLeader}
	for _, r := range v.replicas {
		if r.Node != name {
			continue
		}
		view.Member, view.Voter = true, r.Voter
		if v.last > 0 && r.LastIndex > 0 {
			view.LastIndex = r.LastIndex
			view.Behind = v.last - min(v.last, r.LastIndex)
		}
	}
	return view
}

// sentence describes the raft membership and lag of a node that is not live.
func (v *raftView) sentence(hasLeader bool) string {
	by := "Server " + v.By
	switch {
	case v.ByLeader:
		by = "The leader, " + v.By + ","
	case !hasLeader:
		by = "No leader responds; " + v.By
	}
	switch {
	case !v.Member:
		return by + " has no such server in its raft configuration."
	case !v.Voter:
		by += " lists it as a non-voter"
	default:
		by += " lists it as a voter"
	}
	switch {
	case v.LastIndex > 0:
		return fmt.Sprintf("%s, %d entries behind.", by, v.Behind)
	case v.ByLeader:
		return by + "; it has accepted no entries in this term."
	}
	return by + "."
}
