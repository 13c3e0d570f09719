// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// Baseline is the observed state of a cluster that a plan starts from, relative to one configuration. It contains no secrets.
// Terraform stores it with each refresh, so that planning again during the apply gives the same operations.
type Baseline struct {
	// Machines and Nodes keep the last observed values of whatever did not respond.
	Machines map[string]platform.Machine `json:"machines,omitempty"`
	Nodes    map[string]NodeBaseline     `json:"nodes,omitempty"`
	// Platform is what the platform would do. PlatformUnknown is set if it did not respond.
	Platform        platform.Pending `json:"platform,omitempty"`
	PlatformUnknown bool             `json:"platform_unknown,omitempty"`
	// Binary is the SHA-256 sum of the configured binary, or empty if that is unknown.
	Binary string `json:"binary,omitempty"`
	// BinaryVersion is the version of that binary, or empty if it is not recognized.
	BinaryVersion string `json:"binary_version,omitempty"`
	// Applied is the build that the last successful apply installed.
	Applied Build `json:"applied,omitzero"`
	// LevelRaised is set if every partition may write the newest formats that its servers know.
	LevelRaised bool `json:"level_raised,omitempty"`
	// History has the cluster's settings for the history of keys, also those that the configuration omits.
	History map[string]string `json:"history,omitempty"`
}

// WithSettings returns the baseline of a cluster that has some settings. They are nil if they could not be read.
func (b Baseline) WithSettings(set map[string]string) Baseline {
	if set == nil {
		return b
	}
	b.History = maps.Clone(set)
	maps.DeleteFunc(b.History, func(name, _ string) bool { return !strings.HasPrefix(name, settings.HistoryPrefix) })
	return b
}

// NodeBaseline is the part of a Baseline that describes one node.
type NodeBaseline struct {
	// Responds is set if the agent responded, and Running if the engine's process exists.
	Responds bool `json:"responds,omitempty"`
	Running  bool `json:"running,omitempty"`
	// Hung is set if the engine accepts connections and does not respond.
	Hung bool `json:"hung,omitempty"`
	// Version and Binary identify the agent's binary.
	Version string `json:"version,omitempty"`
	Binary  string `json:"binary,omitempty"`
	// OldEngine is set if an engine that is too old runs, or may start at any time.
	OldEngine bool `json:"old_engine,omitempty"`
	// OldData is set if the server's stores may have a level below the floor.
	OldData bool `json:"old_data,omitempty"`
	// Backend is the backend of the logs on disk.
	Backend  string   `json:"backend,omitempty"`
	StoreIDs []string `json:"store_ids,omitempty"`
	NoSpec   bool     `json:"no_spec,omitempty"`
	// RotatingCA is set if the node trusts more than one of the cluster's own CAs.
	RotatingCA bool `json:"rotating_ca,omitempty"`
	// Drift lists the changes from the agent's spec to the configuration. RestartRequired lists the changes from the
	// running engine's configuration to the agent's spec.
	Drift           []agentapi.Change `json:"drift,omitempty"`
	RestartRequired []agentapi.Change `json:"restart_required,omitempty"`
	// Overrides describe the values of the running engine that only the user can repair. ForcedBackend is the backend that
	// one of them selects.
	Overrides     []string `json:"overrides,omitempty"`
	ForcedBackend string   `json:"forced_backend,omitempty"`
	// Pending is what an apply would do on the host even if the configuration stays the same.
	Pending Operations `json:"pending,omitempty"`
}

// Observation is what the platform and the agents reported about a cluster.
type Observation struct {
	// Machines is nil if they could not be observed. MachinesErr is the reason, unless they merely did not respond.
	Machines    map[string]platform.Machine
	MachinesErr error
	Nodes       observe.Nodes
	// Members are the nodes in the raft configuration. They are observed only if Update.NeedsMembers.
	Members []string
	// Pending is what the agents would do, and Rejected has the errors of those that refuse their spec in a dry run.
	Pending  observe.Pending
	Rejected map[string]error
	// Platform is what the platform would do, and PlatformErrs is what it cannot do. PlatformUnknown is set if it did
	// not respond or was not queried, and Unanswered is the error in the first case.
	Platform        platform.Pending
	PlatformErrs    []error
	PlatformUnknown bool
	Unanswered      error
	// Zones has the current or planned zones of the nodes that specify none. ZonesDeferred is set if the platform cannot
	// be queried until the apply.
	Zones         map[string]string
	ZonesDeferred bool
	// Binary is the SHA-256 sum of the configured binary, and BinaryRefused is why it must not be installed.
	Binary        string
	BinaryVersion string
	BinaryRefused *problem.Error
	// BinaryTooOld is set if that binary is of a release before the previous one.
	BinaryTooOld *problem.Error
	// Owners has the owners of the nodes that join a cluster.
	Owners Owners
	// LevelRaised is as in Baseline.
	LevelRaised bool
}

// Next returns the baseline for configuration d after an observation. Binary, LevelRaised and History stay as they are.
func (b Baseline) Next(id string, d spec.Cluster, seen Observation) Baseline {
	next := Baseline{Machines: map[string]platform.Machine{}, Nodes: map[string]NodeBaseline{},
		Platform: seen.Platform, PlatformUnknown: seen.PlatformUnknown,
		Applied: b.Applied, Binary: b.Binary, BinaryVersion: b.BinaryVersion, LevelRaised: b.LevelRaised, History: b.History}
	for _, name := range d.Names() {
		m, exists := seen.Machines[name]
		if last, known := b.Machines[name]; known && (!exists || len(m.Stores) < len(last.Stores)) {
			m, exists = last, true
		}
		if n, asked := seen.Nodes[name]; !asked || !n.Reachable() {
			m.Rebooted = m.Rebooted.Over(b.Machines[name].Rebooted)
		}
		if exists {
			next.Machines[name] = m
		}
	}
	specs := next.Specs(id, d, d)
	for _, name := range d.Names() {
		n, asked := seen.Nodes[name]
		if !asked || !n.Reachable() {
			last := b.Nodes[name]
			last.Responds = false
			next.Nodes[name] = last
			continue
		}
		next.Nodes[name] = next.node(n, specs[name], seen.Pending[name], d.Pool != nil)
	}
	return next
}

func (b Baseline) node(n observe.Node, want *agentapi.Spec, pending agentapi.Pending, inPool bool) NodeBaseline {
	st := n.Status
	is := NodeBaseline{Responds: true, Running: EngineHasProcess(st.Engine.State), Version: st.Agent.Version, Binary: st.Agent.SHA256,
		Backend: BackendOnDisk(st), NoSpec: st.Spec == nil, RestartRequired: st.Engine.RestartRequired}
	is.OldEngine, is.OldData = runsOldEngine(st), hasOldData(st)
	is.Overrides, is.ForcedBackend = overridesOf(st), ForcedBackend(st.Engine.Overridden)
	is.Hung = st.Engine.State == observe.EngineUnresponsive
	is.RotatingCA = st.PKI != nil && !st.PKI.External && len(st.PKI.CAs) > 1
	for _, s := range st.Stores {
		is.StoreIDs = append(is.StoreIDs, s.ID)
	}
	if st.Spec != nil && want != nil {
		for _, c := range agentapi.Diff(st.Spec, want) {
			disk, unmounted := Unmounted(c)
			name, isPeer := peerOf(c)
			_, hasMachine := b.Machines[name]
			switch {
			case unmounted:
				is.Pending = append(is.Pending, Operation{Kind: KindPlatform, Node: n.Name, Effect: EffectRestart, Reasons: []string{c.Attribute}, Conditional: true,
					Text: "mount " + disk + " again, and restart the engine if its device changes"})
			case isPeer && !inPool && !hasMachine && c.From != "" && c.To != "": // the peer's address is unknown, so this is not drift
			default:
				is.Drift = append(is.Drift, c)
			}
		}
	}
	for _, o := range pending.Operations {
		is.Pending = append(is.Pending, hostOperation(n.Name, o))
	}
	return is
}

// hostOperation converts an operation of a node's agent. Agents identify the wiping of a disk only by the text.
func hostOperation(node string, o agentapi.Operation) Operation {
	wipes := o.Part == agentapi.PartDisks && strings.HasPrefix(o.Text, "destroy ")
	op := Operation{Kind: KindHost, Node: node, Text: o.String(), Irreversible: wipes}
	if o.Restart {
		op.Reasons = []string{reasonUnit}
	}
	return op
}

// Unmounted returns the disk that a change is about, if the change only means that the disk is not mounted. The platform
// reports no device for such a disk.
func Unmounted(c agentapi.Change) (disk string, ok bool) {
	disk, ok = strings.CutSuffix(c.Attribute, ".device")
	return disk, ok && c.To == ""
}

// Specs derives the specs from the configuration want, for the nodes whose machines are known. The baseline must be
// relative to the configuration old.
func (b Baseline) Specs(id string, old, want spec.Cluster) map[string]*agentapi.Spec {
	machines := map[string]platform.Machine{}
	for _, name := range want.Names() {
		machines[name] = b.Machines[name] // the specs of the other nodes need an entry, even an empty one
	}
	for _, name := range Moves(old, want) {
		m := machines[name]
		m.Address = want.Location.Machines[name].Cluster()
		machines[name] = m
	}
	specs := want.NodeSpecs(id, machines)
	maps.DeleteFunc(specs, func(name string, _ *agentapi.Spec) bool { _, known := b.Machines[name]; return !known })
	return specs
}

// peerOf returns the node that a change of the lists of servers and clients is about.
func peerOf(c agentapi.Change) (name string, ok bool) {
	list, rest, _ := strings.Cut(c.Attribute, ".")
	name, _, _ = strings.Cut(rest, ".")
	return name, list == "servers" || list == "clients"
}

// compose returns the changes that remain if second follows first, sorted by attribute.
func compose(first, second []agentapi.Change) []agentapi.Change {
	all := slices.Clone(first)
	for _, c := range second {
		i := slices.IndexFunc(all, func(f agentapi.Change) bool { return f.Attribute == c.Attribute })
		switch {
		case i < 0:
			all = append(all, c)
		case all[i].From == c.To && c.To != agentapi.Hidden:
			all = slices.Delete(all, i, i+1)
		default:
			c.From, c.Source = all[i].From, all[i].Source
			all[i] = c
		}
	}
	slices.SortStableFunc(all, func(a, b agentapi.Change) int { return strings.Compare(a.Attribute, b.Attribute) })
	return all
}
