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
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// upgradePrefix is the prefix of the line that describes a pending change of a node's binary.
const upgradePrefix = "program: "

// Upgrade describes the pending upgrade of a node to the binary with the given SHA-256 sum and version. It returns ""
// if the agent already runs that binary or sum is empty.
func Upgrade(st agentapi.Status, sum, version string) string {
	if sum == "" || st.Agent.SHA256 == sum {
		return ""
	}
	return fmt.Sprintf(upgradePrefix+"%s → %s (sha256 %.12s)", cmp.Or(st.Agent.Version, "unknown"), cmp.Or(version, "another build"), sum)
}

// IsUpgrade reports whether Upgrade produced the line.
func IsUpgrade(line string) bool { return strings.HasPrefix(line, upgradePrefix) }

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

// CheckBinary returns why a binary must not be installed on an existing cluster, or nil. A downgrade requires evidence
// that the cluster uses no feature that the older binary lacks.
func CheckBinary(binary build.Support, want spec.Cluster, f Formats) *problem.Error {
	if p := CheckRelease(binary); p != nil {
		return p
	}
	lacks := lackedBy(binary, want)
	if level := f.level(); level > binary.Level {
		lacks = append(lacks, fmt.Sprintf("the cluster's data has format level %d, but the binary supports only level %d", level, binary.Level))
	}
	if len(lacks) > 0 {
		return tooOld(lacks, "Set binary to the version that the cluster runs, or to a later one.")
	}
	if binary.Level >= f.installedLevel() || f.provesLevel(binary.Level) {
		return nil
	}
	return &problem.Error{Field: "binary", What: "The downgrade cannot be checked", Err: ErrLevelUnknown,
		Why:  fmt.Sprintf("The binary supports format level %d and may be older than the installed one, but too few servers report which formats the cluster uses", binary.Level),
		Next: "Apply with the installed version first, so that the servers respond, and then change the binary. This step changed nothing."}
}

// CheckConfiguration returns why a binary cannot run a new cluster, or nil.
func CheckConfiguration(binary build.Support, want spec.Cluster) *problem.Error {
	if p := CheckRelease(binary); p != nil {
		return p
	}
	if lacks := lackedBy(binary, want); len(lacks) > 0 {
		return tooOld(lacks, "Set binary to a later version.")
	}
	return nil
}

// LearnsByUpgrade reports whether an agent lacks support for a part of want, and the apply installs the binary with the given
// SHA-256 sum before it sends the spec. CheckBinary then decides whether want is supported.
func LearnsByUpgrade(n observe.Node, want spec.Cluster, sum string) bool {
	agent := n.Status.Agent.Support()
	return n.Reachable() && Upgrade(n.Status, sum, "") != "" && (agent.TooOld() || len(lackedBy(agent, want)) > 0)
}

func tooOld(lacks []string, next string) *problem.Error {
	return &problem.Error{Field: "binary", What: "The binary is too old for this cluster", Err: ErrBinaryTooOld,
		Why: "The binary cannot serve the cluster:\n  " + strings.Join(lacks, "\n  "), Next: next + " This step changed nothing."}
}

// uploadsSince is the first release whose agent accepts the local files of steps.
const uploadsSince build.Release = 8

// lackedBy lists the parts of a configuration that a binary does not support. Its agent would refuse them in a new spec, but
// ignore them in the stored one. An attribute that is not an option, and that the previous release lacks, is added here.
func lackedBy(binary build.Support, want spec.Cluster) (lacks []string) {
	if options := unsupportedOptions(optionLifecycles(), binary.Release, want.Options); len(options) > 0 {
		lacks = append(lacks, "it does not support "+strings.Join(options, ", "))
	}
	return append(lacks, lackedSteps(binary, want)...)
}

// CheckSteps returns why the binary of a pool's servers cannot run the pool's steps, or nil.
func CheckSteps(binary build.Support, pool spec.Cluster) *problem.Error {
	lacks := lackedSteps(binary, pool)
	if len(lacks) == 0 {
		return nil
	}
	p := tooOld(lacks, "Upgrade the cluster first.")
	p.Field = "provision"
	return p
}

func lackedSteps(binary build.Support, want spec.Cluster) (lacks []string) {
	for _, s := range want.Provision {
		if binary.Release < uploadsSince && (s.Uploads() || (s.Shell != nil && len(s.Shell.Interpreter) > 0)) {
			lacks = append(lacks, "it does not support source, scripts and interpreter, one of which the step "+s.Name+" has")
		}
	}
	return lacks
}

// installedLevel returns the highest level that an installed binary may support. If no server responds, that is assumed to
// be the level of this program.
func (f Formats) installedLevel() (most uint64) {
	anyServer := false
	for _, n := range f.Nodes {
		if n.Reachable() {
			most = max(most, n.Status.Agent.Level)
			anyServer = anyServer || !n.Client()
		}
	}
	if !anyServer {
		return build.Own().Level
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
