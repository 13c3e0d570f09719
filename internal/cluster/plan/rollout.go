// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// This file has the decisions of rollout.allow_restarts and rollout.min_healthy_time. A server is soaking from just before its restart
// until it has stayed healthy for that time. Its agent records that (agentapi.Soak).

const allowRestartsField = "rollout.allow_restarts"

// interrupts reports whether the operation takes a node out of service, and then brings it back.
func (o Operation) interrupts() bool {
	return o.Effect == EffectRestart || o.Effect == EffectStop || o.Effect == EffectReplace
}

// CheckRestarts returns the refusal of the operations that interrupt a server, if want forbids that. It passes conditional ones,
// which every plan has while a machine is down. The apply checks each step again when it turns out to be necessary.
func CheckRestarts(want spec.Cluster, ops Operations) *problem.Error {
	forbidden := ops.Where(func(o Operation) bool { return o.interrupts() && !o.Conditional && !want.Nodes[o.Node].Client })
	if !want.ForbidRestarts || len(forbidden) == 0 {
		return nil
	}
	return &problem.Error{Field: allowRestartsField, What: "This change restarts servers",
		Why:  allowRestartsField + " is false, and these steps are necessary:\n" + forbidden.indented(),
		Next: "Set " + allowRestartsField + " to true when the servers may restart, or take the change back."}
}

// refuseRestarts returns the result of CheckRestarts for a plan, unless an unknown value may lift it.
func (u Update) refuseRestarts(ops Operations) []problem.Error {
	p := CheckRestarts(u.Want, ops)
	if p == nil || u.Unknown.Any(allowRestartsField) {
		return nil
	}
	if u.Tolerate == TolerateAll && u.Recorded != nil {
		p.Next += "\n" + destroyAnyway
	}
	return []problem.Error{*p}
}

// SoakTime returns the longest time that an apply of the operations waits for healthy servers. That is one wait after each step
// of a server, one before each removal, and one for the servers that it starts or finds soaking.
func (ops Operations) SoakTime(want spec.Cluster) time.Duration {
	steps := ops.Where(func(o Operation) bool {
		return (o.interrupts() || o.Effect == EffectProvision || o.Kind == KindLeave) && !want.Nodes[o.Node].Client
	})
	return want.MinHealthyTime * time.Duration(len(steps)+1)
}

// verificationError describes the failures of a log's verification since the engine started, or returns the empty string. A
// failure counts even if the server has repaired the file.
func verificationError(node string, s *api.Store) string {
	v := s.Verification
	if v == nil || v.ReadChecksumFailures+v.WriteChecksumFailures == 0 {
		return ""
	}
	return fmt.Sprintf("node %s: the verification of its log in %s has failed (%d times when reading, %d times when receiving)",
		node, s.Path, v.ReadChecksumFailures, v.WriteChecksumFailures)
}

// Unreachable reports whether the node's agent did not respond, so that nothing is known about its health.
func (n Node) Unreachable() bool { return n.problemOf(health.Unreachable) != "" }

// Unhealthy returns why a soaking server does not count as healthy, or the empty string. The problems of other servers matter only
// if the cluster accepts no writes. Those that a restart does not cause, such as a failing backup, do not matter, and neither does
// a log that serves from its side disk.
func (n Node) Unhealthy() string {
	return cmp.Or(n.VerificationError, n.problem(func(f health.Finding) bool {
		if f.Kind == health.FailedOver {
			return false
		}
		return f.NotReady() || f.BlocksStop("") || f.BlocksStop(n.Name) || f.Kind == health.Diverged
	}))
}

// Reverts returns the restarts of the soaking servers that do not serve, and that the others can do without. They cannot wait until
// all nodes are ready, because they may undo the change that has broken the server.
func Reverts(d spec.Cluster, observed observe.Nodes) []Restart {
	nodes := Nodes(d, observed)
	var broken []Node
	for _, n := range nodes {
		beyondRestart := n.problemOf(health.Unreachable, health.EngineHeld, health.Quarantined, health.LostWrites) != ""
		if !n.Soaking || !n.Down() || beyondRestart || MayStop(nodes, n.Name) != "" {
			continue
		}
		is, want := BackendOnDisk(observed[n.Name].Status), d.Nodes[n.Name].LogStore.Backend
		if is != "" && want != "" && is != want { // an engine that does not run cannot report that
			n.Log, n.Convert = is, want
		}
		broken = append(broken, n)
	}
	return Restarts(broken)
}

// RevertAdvice tells how to proceed after an apply of the operations has failed while the named servers were soaking.
func (ops Operations) RevertAdvice(soaking []string) string {
	advice := "To revert, restore the previous configuration with restarts still allowed, and apply. That starts with " +
		strings.Join(soaking, " and ") + ", without waiting for its health."
	own := ops.Where(func(o Operation) bool { return slices.Contains(soaking, o.Node) })
	if len(own.Of(KindConvert)) > 0 {
		advice += " The previous raft_logstore.backend converts the log back."
	}
	if len(own.Of(KindUpgrade)) > 0 {
		advice += " For the previous version, set binary to its path."
	}
	return advice + " To keep the change, apply again, which repeats the whole wait. To continue without the wait, remove rollout.min_healthy_time."
}
