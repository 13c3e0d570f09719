// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// upgradePrefix is the prefix of the line that describes a pending change of a node's binary.
const upgradePrefix = "program: "

// Upgrade describes the pending upgrade of a node to the binary with the given SHA-256 sum and version. It returns ""
// if the agent already runs that binary or sum is empty. Agents of version 0.1.0 do not report their checksum.
func Upgrade(st agentapi.Status, sum, version string) string {
	if sum == "" || st.Agent.SHA256 == sum {
		return ""
	}
	return fmt.Sprintf(upgradePrefix+"%s → %s (sha256 %.12s)", cmp.Or(st.Agent.Version, "unknown"), cmp.Or(version, "another build"), sum)
}

// IsUpgrade reports whether Upgrade produced the line.
func IsUpgrade(line string) bool { return strings.HasPrefix(line, upgradePrefix) }

// changesBinary reports whether an engine may run another binary after the operation. After an interrupted upgrade, the
// agents may already have it, and an engine that is down does not report that it was outdated.
func (b Baseline) changesBinary(o Operation) bool {
	if o.Kind == KindUpgrade || slices.Contains(o.Reasons, reasonBinary) {
		return true
	}
	interrupted := b.Applied.Sum != "" && b.Binary != "" && b.Applied.Sum != b.Binary
	return interrupted && (o.Kind == KindStartAgent || o.Kind == KindStartEngine)
}

// Causes of the errors of CheckBinary and CheckConfiguration.
var (
	ErrBinaryTooOld = errors.New("the binary is too old for the cluster")
	ErrLevelUnknown = errors.New("the cluster's formats cannot be determined")
)

// Formats is what an existing cluster reports about the formats that it uses.
type Formats struct {
	Nodes observe.Nodes
	// Levels are the responses of engines, by partition. A partition without a response is missing.
	Levels map[string]api.Level
}

// SupportOf returns what the binary of an agent supports.
func SupportOf(a agentapi.Agent) build.Support {
	switch {
	case a.Level > 0:
		return build.Support{Level: a.Level, Revision: build.Revision(a.Revision)}
	case a.AcceptsOptions:
		return build.Release020
	case a.SHA256 != "":
		return build.Release011
	}
	return build.Release010
}

// CheckBinary returns why a binary must not be installed on an existing cluster, or nil. A downgrade requires evidence
// that the cluster uses no feature that the older binary lacks.
func CheckBinary(binary build.Support, want spec.Cluster, f Formats) *problem.Error {
	lacks := lackedBy(binary, want)
	if level := f.level(); level > binary.Level {
		lacks = append(lacks, fmt.Sprintf("the cluster's data has format level %d, but the binary supports only level %d", level, binary.Level))
	}
	if binary.Revision < build.RevisionLineage {
		if f.anyPartition(func(p api.Partition) bool { return p.Lineage != "" }) {
			lacks = append(lacks, "version 0.2.0 or later bootstrapped or recovered the cluster, and its servers refuse connections from earlier versions")
		}
		if f.anyPartition(func(p api.Partition) bool { return p.StateHash != nil && p.StateHash.Quarantined }) {
			lacks = append(lacks, "a server is quarantined, and the binary would serve its data")
		}
	}
	if len(lacks) > 0 {
		return tooOld(lacks, "Set binary to the version that the cluster runs, or to a later one.")
	}
	installed := f.installed()
	levelKnown := binary.Level >= installed.Level || f.provesLevel(binary.Level)
	lineageKnown := binary.Revision >= build.RevisionLineage || installed.Revision < build.RevisionLineage ||
		f.majority(func(n observe.Node) bool { return len(n.Partitions()) > 0 })
	if levelKnown && lineageKnown {
		return nil
	}
	return &problem.Error{Field: "binary", What: "The downgrade cannot be checked", Err: ErrLevelUnknown,
		Why:  fmt.Sprintf("The binary supports format level %d and may be older than the installed one, but too few servers report which formats the cluster uses", binary.Level),
		Next: "Apply with the installed version first, so that the servers respond, and then change the binary. This step changed nothing."}
}

// CheckConfiguration returns why a binary cannot run a new cluster, or nil.
func CheckConfiguration(binary build.Support, want spec.Cluster) *problem.Error {
	if lacks := lackedBy(binary, want); len(lacks) > 0 {
		return tooOld(lacks, "Set binary to a later version.")
	}
	return nil
}

// LearnsByUpgrade reports whether an agent lacks support for a part of want, and the apply installs the binary with the given
// SHA-256 sum before it sends the spec. CheckBinary then decides whether want is supported.
func LearnsByUpgrade(n observe.Node, want spec.Cluster, sum string) bool {
	return n.Reachable() && Upgrade(n.Status, sum, "") != "" && len(lackedBy(SupportOf(n.Status.Agent), want)) > 0
}

func tooOld(lacks []string, next string) *problem.Error {
	return &problem.Error{Field: "binary", What: "The binary is too old for this cluster", Err: ErrBinaryTooOld,
		Why: "The binary cannot serve the cluster:\n  " + strings.Join(lacks, "\n  "), Next: next + " This step changed nothing."}
}

// lackedBy lists the parts of a configuration that a binary does not support. An older agent would refuse them in a new
// spec, but ignore them in the stored one.
func lackedBy(binary build.Support, want spec.Cluster) (lacks []string) {
	anyNode := func(has func(spec.Node) bool) bool {
		return slices.ContainsFunc(slices.Collect(maps.Values(want.Nodes)), has)
	}
	hasClients := len(clients(want)) > 0
	for _, need := range []struct {
		used  bool
		since build.Revision
		what  string
	}{
		{hasClients, build.RevisionClients, "client nodes"},
		{want.Backup != nil, build.RevisionClients, "backup"},
		{len(want.HTTPHosts) > 0, build.RevisionClients, "http_hosts"},
		{want.ServerRules.LeaveOnInterrupt, build.RevisionClients, "leaving on an interrupt"},
		{anyNode(func(n spec.Node) bool {
			return slices.ContainsFunc(n.Stores, func(d platform.Device) bool { return d.LocalSSD })
		}), build.RevisionClients, "stores on local SSDs"},
		{hasClients && want.HasOwnCA(), build.RevisionLineage, "client nodes without the CA key"},
		{want.TLS != nil && !want.HasOwnCA(), build.RevisionLineage, "tls.ca_certificates"},
		{want.Backup != nil && want.Backup.Recipients != "", build.RevisionLineage, "encrypted backups"},
		{want.Ports.DNS != 0, build.RevisionLineage, "ports.dns"},
		{anyNode(func(n spec.Node) bool { return n.Locality != "" }), build.RevisionLineage, "locality"},
		{anyNode(func(n spec.Node) bool {
			return slices.ContainsFunc(n.Stores, platform.Device.UsesCloudFields) || n.SideDisk.UsesCloudFields()
		}), build.RevisionObservers, "link, ebs_volume_id, azure_lun or allow_ephemeral of a disk"},
	} {
		if need.used && binary.Revision < need.since {
			lacks = append(lacks, "it does not support "+need.what)
		}
	}
	if options := unsupportedOptions(binary.Revision, want.Options); len(options) > 0 {
		lacks = append(lacks, "it does not support "+strings.Join(options, ", "))
	}
	return lacks
}

// installed returns the most that an installed binary may support. If no server responds, that is assumed to be as
// much as this program does.
func (f Formats) installed() (most build.Support) {
	anyServer := false
	for _, n := range f.Nodes {
		if n.Reachable() {
			s := SupportOf(n.Status.Agent)
			most = build.Support{Level: max(most.Level, s.Level), Revision: max(most.Revision, s.Revision)}
			anyServer = anyServer || !n.Client()
		}
	}
	if !anyServer {
		return build.Own()
	}
	return most
}

// level returns the highest level that any partition is known to have.
func (f Formats) level() (level uint64) {
	for _, l := range f.Levels {
		level = max(level, l.Level)
	}
	for _, n := range f.Nodes {
		for _, s := range n.Status.Stores {
			level = max(level, s.Level)
		}
	}
	return level
}

// provesLevel reports whether no partition can have a level above both limit and f.level().
func (f Formats) provesLevel(limit uint64) bool {
	recorded := f.majority(func(n observe.Node) bool { // a majority includes a server that applied the last raise
		return len(n.Status.Stores) > 0 && !slices.ContainsFunc(n.Status.Stores, func(s agentapi.StoreStatus) bool { return s.Level == 0 })
	})
	return recorded || !slices.ContainsFunc(f.Nodes.Partitions(), func(name string) bool {
		l := f.Levels[name] // a level is raised only if every server supports it
		return l.Level == 0 && !slices.ContainsFunc(slices.Collect(maps.Values(l.Servers)), func(known uint64) bool { return known > 0 && known <= limit })
	})
}

// majority reports whether a majority of the current voters satisfy a condition.
func (f Formats) majority(satisfies func(observe.Node) bool) bool {
	var voters []string
	for _, name := range f.Nodes.Names() {
		if s := f.Nodes[name].Status.Spec; s != nil && voters == nil {
			for _, server := range s.Servers {
				if server.Voter {
					voters = append(voters, server.Name)
				}
			}
		}
	}
	all := len(voters)
	return 2*len(slices.DeleteFunc(voters, func(name string) bool { return !satisfies(f.Nodes[name]) })) > all
}

func (f Formats) anyPartition(matches func(api.Partition) bool) bool {
	for _, n := range f.Nodes {
		if slices.ContainsFunc(n.Partitions(), matches) {
			return true
		}
	}
	return false
}
