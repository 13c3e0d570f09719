// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// Node is the current state of one node, as needed to order restarts and decide whether they are safe.
type Node struct {
	Name  string
	Voter bool
	// Client is true for a node that is not a server. The cluster can do without it at any time.
	Client bool
	// Running is true if the engine's API responds.
	Running bool
	// ReadTime is how long the engine may take to read its data.
	ReadTime time.Duration
	// Leads is the number of partitions that the node leads.
	Leads int
	// Findings are the health verdict's findings about this node and about the whole cluster.
	Findings []health.Finding
	// Stalled is true if a data disk hangs or fails. FailingBack are the stores whose log is about to return to its data disk.
	Stalled     bool
	FailingBack []string
	// Restart lists why the engine has to restart: "ports.http: 8501 → 8500".
	Restart []string
	// Reasons are the attributes of those changes.
	Reasons []string
	// Log is the current backend of a log that must be converted, and Convert is the target backend. Both are empty if
	// no conversion is needed.
	Log, Convert string
	// Problems are the problems that the engine reports.
	Problems []string
	// Balancer is what a load balancer sees of a running server. It is nil if the engine has no health port.
	Balancer *api.LoadBalancer
	// Unverified is true if verification is enabled and no range of the log has been verified since the engine started.
	Unverified bool
	// StepUnfinished is true if a provisioning step has failed or was interrupted.
	StepUnfinished bool
	// VerificationError describes a failed verification of the log since the engine started, or is empty.
	VerificationError string
	// Started is when the engine of a server started, by the node's clock. It is zero unless the engine responds.
	Started time.Time
	// Soaking is true if the server has yet to stay healthy after a rollout has restarted it.
	Soaking bool
}

// Nodes returns the observed nodes, with the roles that they have in d.
func Nodes(d spec.Cluster, nodes observe.Nodes) []Node {
	roles := map[string]health.Role{}
	for name, n := range nodes {
		switch {
		case d.Nodes[name].Client || n.Client():
			roles[name] = health.Client
		case !d.Nodes[name].Voter:
			roles[name] = health.NonVoter
		}
	}
	verdict := nodes.HealthAs(roles)
	var all []Node
	for _, name := range nodes.Names() {
		n := nodes[name]
		node := Node{Name: name, Voter: roles[name] == health.Voter, Client: roles[name] == health.Client, Running: n.EngineRunning(),
			Findings: slices.Concat(verdict.Of(name), verdict.Of("")),
			Restart:  Changes(n.Status.Engine.RestartRequired), Reasons: attributes(n.Status.Engine.RestartRequired)}
		node.StepUnfinished = len(UnfinishedSteps(n.Status)) > 0
		if !node.Client {
			node.ReadTime, node.Stalled, node.FailingBack = n.Status.ReadTime(), len(n.Stalled()) > 0, n.FailingBack()
			node.Soaking = n.Status.Soaking
			node.log(d.Nodes[name].LogStore, ForcedBackend(n.Status.Engine.Overridden), n.Status.Engine.Stores)
		}
		for _, leader := range verdict.Leaders {
			if leader == name {
				node.Leads++
			}
		}
		all = append(all, node)
	}
	return all
}

// log records what the engine reports about its logs, its problems and its health port.
func (n *Node) log(want options.RaftLogStore, forcedBackend string, engine *api.NodeStores) {
	if engine == nil {
		return
	}
	n.Balancer, n.Started = engine.LoadBalancer, engine.StartedAt
	for _, s := range engine.Stores {
		n.VerificationError = cmp.Or(n.VerificationError, verificationError(n.Name, &s))
		if s.EffectiveBackend != "" && s.EffectiveBackend != want.Backend && MayConvert(forcedBackend, want.Backend) {
			n.Log, n.Convert = s.EffectiveBackend, want.Backend
		}
		if v := s.Verification; v != nil && v.LastReport == nil {
			n.Unverified = true
		}
	}
	for _, p := range engine.Problems {
		n.Problems = append(n.Problems, p.String())
	}
}

// problem describes the node's first finding that matches, or returns the empty string.
func (n Node) problem(matches func(health.Finding) bool) string {
	if i := slices.IndexFunc(n.Findings, matches); i >= 0 {
		return n.Findings[i].Problem()
	}
	return ""
}

// problemOf is like the method problem, but matches findings of the given kinds.
func (n Node) problemOf(kinds ...health.Kind) string {
	return n.problem(func(f health.Finding) bool { return slices.Contains(kinds, f.Kind) })
}

// Restart is the restart of one node's engine. If Convert is set, the logs are converted from the backend Log to the
// backend Convert before the engine serves.
type Restart struct {
	Node         string
	Why, Reasons []string // Node.Restart and Node.Reasons
	Log, Convert string
	ReadTime     time.Duration // Node.ReadTime
	Client       bool          // Node.Client
}

func (s Restart) String() string { return s.Operation().String() }

// Restarts returns the required restarts in order: non-voters, followers, leaders by the number of partitions they
// lead, and finally clients. Ties are ordered by name. Soaking servers precede all others, because the restart may be their revert.
func Restarts(nodes []Node) []Restart {
	nodes = slices.Clone(nodes)
	slices.SortFunc(nodes, func(a, b Node) int {
		return cmp.Or(trueFirst(a.Soaking, b.Soaking), cmp.Compare(rank(a), rank(b)), strings.Compare(a.Name, b.Name))
	})
	var steps []Restart
	for _, n := range nodes {
		if len(n.Restart) > 0 || n.Convert != "" {
			steps = append(steps, Restart{Node: n.Name, Why: n.Restart, Reasons: n.Reasons, Log: n.Log, Convert: n.Convert, ReadTime: n.ReadTime, Client: n.Client})
		}
	}
	return steps
}

func rank(n Node) int {
	switch {
	case n.Client:
		return math.MaxInt
	case !n.Voter:
		return 0
	}
	return 1 + n.Leads
}

// MayStop returns why the named node's engine may not be stopped now, or the empty string. A cluster of one or two
// voters cannot accept writes while one restarts. With three or more, the others must keep serving.
func MayStop(nodes []Node, name string) string {
	if isClient(nodes, name) {
		return ""
	}
	for _, clusterWide := range []bool{false, true} { // a node's problem is usually the cause of the cluster's
		for _, n := range nodes {
			if why := n.problem(func(f health.Finding) bool { return (f.Node == "") == clusterWide && f.BlocksStop(name) }); why != "" {
				return why
			}
		}
	}
	return ""
}

func isClient(nodes []Node, name string) bool {
	return slices.ContainsFunc(nodes, func(n Node) bool { return n.Name == name && n.Client })
}

// Reads returns why the named node's engine is still busy with its data after a restart, or the empty string.
func Reads(nodes []Node, name string) string {
	i := slices.IndexFunc(nodes, func(n Node) bool { return n.Name == name })
	if i < 0 || nodes[i].Client {
		return ""
	}
	return nodes[i].problemOf(health.EngineStarting, health.Lagging)
}

// Starts returns a description of the named node's engine while it is starting, and otherwise the empty string.
func Starts(nodes []Node, name string) string {
	i := slices.IndexFunc(nodes, func(n Node) bool { return n.Name == name })
	if i < 0 {
		return ""
	}
	return nodes[i].problemOf(health.EngineStarting)
}

// Serves returns why the named node or, for a server, the cluster is not healthy, or the empty string.
func Serves(nodes []Node, name string) string {
	if why := MayStop(nodes, ""); why != "" && !isClient(nodes, name) {
		return why
	}
	i := slices.IndexFunc(nodes, func(n Node) bool { return n.Name == name })
	if i < 0 {
		return fmt.Sprintf("node %s does not respond", name)
	}
	return cmp.Or(nodes[i].problem(health.Finding.NotReady), nodes[i].problemOf(health.NoLeader))
}

// IsBack returns why the named node has not recovered from its restart yet, or the empty string.
func IsBack(nodes []Node, name string) string {
	i := slices.IndexFunc(nodes, func(n Node) bool { return n.Name == name })
	switch why := Serves(nodes, name); {
	case why != "":
		return why
	case len(nodes[i].Restart) > 0:
		return fmt.Sprintf("the engine of %s still runs with %s", name, strings.Join(nodes[i].Restart, "; "))
	case nodes[i].Convert != "":
		return fmt.Sprintf("the log of %s is still stored in %s: %s", name, nodes[i].Log, strings.Join(nodes[i].Problems, " "))
	}
	return ""
}

// IsConverted is IsBack for a node whose log was converted. If verification is enabled, the new log must also pass it
// before the next server is converted.
func IsConverted(nodes []Node, name string) string {
	if why := IsBack(nodes, name); why != "" {
		return why
	}
	for _, n := range nodes {
		switch {
		case n.Name != name:
		case n.Unverified:
			return fmt.Sprintf("the new log of %s is not verified yet", name)
		default:
			return n.VerificationError
		}
	}
	return ""
}

// After a stall, a data disk has to receive what the side disk has. No server is stopped in that time, but a plan does not
// refuse a change because of it: the apply waits.

// FailbackTime is how long a step waits for data disks that respond again.
const FailbackTime = 3 * time.Minute

// Failback describes the failbacks that an apply can wait for, or returns the empty string.
func Failback(nodes []Node) string {
	var logs []string
	for _, n := range nodes {
		if len(n.FailingBack) > 0 {
			logs = append(logs, fmt.Sprintf("node %s (%s)", n.Name, strings.Join(n.FailingBack, ", ")))
		}
	}
	if len(logs) == 0 {
		return ""
	}
	return "wait for the log to fail back to its data disk on " + strings.Join(logs, ", ")
}

// AfterFailback returns the nodes as they will be after failback: it removes the failover findings of nodes whose data
// disks are not stalled. It is for plans only.
func AfterFailback(nodes []Node) []Node {
	nodes = slices.Clone(nodes)
	for i := range nodes {
		if n := &nodes[i]; !n.Stalled {
			n.Findings = slices.DeleteFunc(slices.Clone(n.Findings), func(f health.Finding) bool { return f.Kind == health.FailedOver })
		}
	}
	return nodes
}
