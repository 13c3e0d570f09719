// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package effective converts what a node reports to an element of the attribute "effective", and predicts that element for a
// plan.
package effective

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/freeform"
)

// Values of Node.Agent, and the value of Node.Engine for an agent that has never responded.
const (
	AgentRunning     = "running"
	AgentUnreachable = "unreachable"
	EngineUnknown    = "unknown"
)

// Node is the observed state of a node, expressed with the configuration's attribute names.
type Node struct {
	Agent           string              `tfsdk:"agent"`
	AgentVersion    types.String        `tfsdk:"agent_version"`
	Engine          string              `tfsdk:"engine"`
	RaftLogStore    Log                 `tfsdk:"raft_logstore"`
	WALFailover     Mode                `tfsdk:"wal_failover"`
	Stores          []Store             `tfsdk:"stores"`
	SideDisk        *Store              `tfsdk:"side_disk"`
	SpecDifferences []string            `tfsdk:"spec_differences"`
	RestartRequired []string            `tfsdk:"restart_required"`
	Pending         []string            `tfsdk:"pending"`
	Overridden      []agentapi.Override `tfsdk:"overridden"` // nil if nothing is overridden
}

// known returns the facts about the node that a plan depends on.
func (n Node) known() plan.Known {
	return plan.Known{Running: plan.EngineHasProcess(n.Engine), Backend: n.RaftLogStore.Backend, HoldsData: len(n.Stores) > 0}
}

// Created reports for each node whether it has been created.
func Created(d spec.Cluster, nodes map[string]Node) map[string]bool {
	all := map[string]bool{}
	for name, n := range nodes {
		all[name] = n.Created(d.Nodes[name].Client)
	}
	return all
}

// Created reports whether the node has been created: a server was observed with its stores, or a client's agent has
// responded.
func (n Node) Created(client bool) bool {
	return len(n.Stores) > 0 || client && !n.AgentVersion.IsNull()
}

// Known returns the facts about each node that a plan depends on.
func Known(nodes map[string]Node) map[string]plan.Known {
	all := map[string]plan.Known{}
	for name, n := range nodes {
		all[name] = n.known()
	}
	return all
}

// Log is the log store that a node runs with.
type Log struct {
	Backend           string               `tfsdk:"backend"`
	ConfiguredBackend string               `tfsdk:"configured_backend"`
	DisableLogCache   bool                 `tfsdk:"disable_log_cache"`
	Verification      options.Verification `tfsdk:"verification"`
	BoltDB            options.BoltDB       `tfsdk:"boltdb"`
	WAL               options.WAL          `tfsdk:"wal"`
}

// Mode is where the node's logs fail over to. It omits whether a side disk is armed, healthy or in use,
// because that changes during a stall. The data sources report those values.
type Mode struct {
	Mode  string   `tfsdk:"mode"`
	Sides []string `tfsdk:"sides"`
}

// Store is the directory of a store or of the side disk. It omits the device, which any boot may rename, and the size. The
// data source holdfast_stores reports both.
type Store struct {
	Path string `tfsdk:"path"`
}

// Observed converts an agent's status to a Node. want is the spec that the configuration implies, or nil if
// that is unknown. An unreachable node keeps its values from last, and a node that does not report its pending
// operations keeps the previous ones.
func Observed(n observe.Node, pending observe.Pending, want *agentapi.Spec, last Node) Node {
	last.Pending = model.NonNil(last.Pending)
	if !n.Reachable() {
		last.Agent = AgentUnreachable
		if last.Engine == "" {
			last.Engine = EngineUnknown
		}
		last.Stores, last.WALFailover.Sides = model.NonNil(last.Stores), model.NonNil(last.WALFailover.Sides)
		last.SpecDifferences, last.RestartRequired = model.NonNil(last.SpecDifferences), model.NonNil(last.RestartRequired)
		return last
	}
	st := n.Status
	e := Node{
		Agent:           AgentRunning,
		AgentVersion:    types.StringValue(st.Agent.Version),
		Engine:          st.Engine.State,
		WALFailover:     Mode{Sides: []string{}},
		Stores:          []Store{},
		SpecDifferences: differences(st.Spec, want),
		RestartRequired: plan.Changes(st.Engine.RestartRequired),
		Pending:         last.Pending,
		Overridden:      slices.Clone(st.Engine.Overridden),
	}
	for i, o := range e.Overridden {
		e.Overridden[i].Actual = freeform.Mask(o.Attribute, o.Actual)
		e.Overridden[i].Wanted = freeform.Mask(o.Attribute, o.Wanted)
	}
	if p, told := pending[n.Name]; told {
		e.Pending = []string{}
		for _, o := range p.Operations {
			e.Pending = append(e.Pending, o.String())
		}
	}
	if st.Spec != nil && !st.Spec.IsClient() {
		running := runningSpec(st, want)
		e.RaftLogStore = logOf(running.RaftLogStore)
		e.WALFailover = Mode{running.WALFailover.Mode, running.Sides()}
	}
	e.RaftLogStore.Backend = plan.BackendOnDisk(st)
	for _, s := range st.Stores {
		e.Stores = append(e.Stores, Store{Path: s.Path})
	}
	if s := st.Side; s != nil {
		e.SideDisk = &Store{Path: s.Path}
	}
	return e
}

func logOf(s options.RaftLogStore) Log {
	return Log{ConfiguredBackend: s.Backend, DisableLogCache: s.DisableLogCache, Verification: s.Verification, BoltDB: s.BoltDB, WAL: s.WAL}
}

// differences lists the differences between a node's spec and the desired one, except those that "effective" shows as
// separate attributes.
func differences(have, want *agentapi.Spec) []string {
	switch {
	case want == nil:
		return []string{}
	case have == nil:
		return []string{"the agent has no spec"}
	}
	var all []agentapi.Change
	var unmounted []string
	for _, c := range agentapi.Diff(have, want) {
		if disk, ok := plan.Unmounted(c); ok {
			unmounted = append(unmounted, disk+" is not mounted")
		} else if !strings.HasPrefix(c.Attribute, "raft_logstore.") && c.Attribute != "wal_failover.mode" {
			all = append(all, c)
		}
	}
	return append(plan.Changes(all), unmounted...)
}

// Planned returns the expected state of a node after a successful apply. Values that the configuration does not control
// stay as observed, and values that a new agent will discover are unknown. want is the spec that the configuration
// implies, or nil if that is unknown.
func Planned(d spec.Cluster, name string, now Node, want *agentapi.Spec) Node {
	p := now
	p.Agent, p.Engine = AgentRunning, agentapi.EngineRunning
	if now.Agent != AgentRunning || slices.ContainsFunc(now.Pending, plan.IsUpgrade) {
		p.AgentVersion = types.StringUnknown()
	}
	if d.Nodes[name].Client { // a client has no log or disks
		p.SpecDifferences, p.RestartRequired, p.Pending = []string{}, []string{}, []string{}
		return p
	}
	after := &agentapi.Spec{RaftLogStore: d.Nodes[name].LogStore, WALFailover: agentapi.WALFailover{Mode: d.FailoverMode}}
	if want != nil {
		after.Stores, after.SideDisk = want.Stores, want.SideDisk
	}
	for _, o := range now.Overridden { // an apply does not change these
		setRunning(after, o.Attribute, o.Actual)
	}
	p.RaftLogStore = logOf(after.RaftLogStore)
	p.RaftLogStore.Backend = d.Nodes[name].LogStore.Backend
	if !plan.MayConvert(plan.ForcedBackend(now.Overridden), p.RaftLogStore.Backend) {
		p.RaftLogStore.Backend = now.RaftLogStore.Backend
	}
	p.WALFailover.Mode = after.WALFailover.Mode
	if want != nil {
		p.WALFailover.Sides = after.Sides()
		if want.SideDisk != nil {
			p.SideDisk = &Store{Path: want.SideDisk.Path}
		}
	}
	p.SpecDifferences, p.RestartRequired, p.Pending = []string{}, []string{}, []string{}
	return p
}

// Shortfalls lists where a node differs from the result of Planned for the same arguments.
func (n Node) Shortfalls(d spec.Cluster, name string, want *agentapi.Spec) (lines []string) {
	p := Planned(d, name, n, want)
	add := func(attribute string, is, shall any) {
		if is != shall {
			lines = append(lines, fmt.Sprintf("%s is %v, not %v", attribute, is, shall))
		}
	}
	add("agent", n.Agent, p.Agent)
	add("engine", n.Engine, p.Engine)
	add("raft_logstore", n.RaftLogStore, p.RaftLogStore)
	add("wal_failover.mode", n.WALFailover.Mode, p.WALFailover.Mode)
	add("wal_failover.sides", strings.Join(n.WALFailover.Sides, ", "), strings.Join(p.WALFailover.Sides, ", "))
	return slices.Concat(lines, n.SpecDifferences, n.RestartRequired, n.Pending)
}

// AfterApply returns the state to record after an apply. It is the observed state, except that informational values keep what
// the plan promised, as Terraform requires.
func AfterApply(now, planned Node) Node {
	now.Stores = model.NonNil(planned.Stores)
	now.SideDisk = planned.SideDisk
	if now.Overridden != nil || planned.Overridden != nil { // the next refresh shows the remaining overrides
		now.Overridden, now.RaftLogStore, now.WALFailover = planned.Overridden, planned.RaftLogStore, planned.WALFailover
	}
	if !planned.AgentVersion.IsUnknown() {
		now.AgentVersion = planned.AgentVersion
	}
	return now
}

// runningSpec returns the agent's spec, updated with the values that the engine actually runs with. An attribute in which
// the spec differs from the desired spec (want) is not updated: that difference is the drift that an apply has to repair,
// and restart_required shows the engine's value.
func runningSpec(st agentapi.Status, want *agentapi.Spec) *agentapi.Spec {
	running := *st.Spec
	var drifted []agentapi.Change
	if want != nil {
		drifted = agentapi.Diff(st.Spec, want)
	}
	for _, c := range st.Engine.RestartRequired {
		if !slices.ContainsFunc(drifted, func(d agentapi.Change) bool { return d.Attribute == c.Attribute }) {
			setRunning(&running, c.Attribute, c.From)
		}
	}
	for _, o := range st.Engine.Overridden {
		setRunning(&running, o.Attribute, o.Actual)
	}
	return &running
}

// setRunning sets an attribute of s, if effective has a field for it.
func setRunning(s *agentapi.Spec, attribute, value string) {
	switch log := &s.RaftLogStore; attribute {
	case "wal_failover.mode":
		s.WALFailover.Mode = value
	case "side_disk.path":
		if value != "" && s.SideDisk != nil {
			s.SideDisk = &agentapi.SideDisk{Path: value}
		}
	case "raft_logstore.backend":
		log.Backend = value
	case "raft_logstore.disable_log_cache":
		log.DisableLogCache = value == "true"
	case "raft_logstore.verification.enabled":
		log.Verification.Enabled = value == "true"
	case "raft_logstore.verification.interval":
		log.Verification.Interval = value
	case "raft_logstore.boltdb.no_freelist_sync":
		log.BoltDB.NoFreelistSync = value == "true"
	case "raft_logstore.wal.segment_size_mb":
		log.WAL.SegmentSizeMB, _ = strconv.Atoi(value) // the engine formatted a number
	}
}

// PlatformLines formats a platform's steps as lines of the "pending" attribute.
func PlatformLines(l spec.Location, steps []platform.Step) []string {
	all := []string{}
	for _, s := range steps {
		all = append(all, plan.PlatformPrefix(l)+s.Text)
	}
	return all
}

// WithPlatformSteps returns n with its pending platform steps replaced by the given ones. Platform steps come before the
// agent's operations.
func (n Node) WithPlatformSteps(would []string) Node {
	own := slices.DeleteFunc(slices.Clone(n.Pending), func(l string) bool {
		return strings.HasPrefix(l, plan.CloudPrefix) || strings.HasPrefix(l, plan.LocalPrefix) || l == platform.RebootStep
	})
	n.Pending = slices.Concat(would, own)
	return n
}

// Upgraded returns n with a pending upgrade if the SHA-256 sum of the node's binary differs from the parameter program. An
// unreachable node is returned unchanged.
func (n Node) Upgraded(now observe.Node, program plan.Build) Node {
	if !now.Reachable() {
		return n
	}
	n.Pending = slices.DeleteFunc(slices.Clone(n.Pending), plan.IsUpgrade)
	if line := plan.Upgrade(now.Status, program.Sum, program.Version); line != "" {
		n.Pending = append([]string{line}, n.Pending...)
	}
	n.Pending = model.NonNil(n.Pending)
	return n
}
