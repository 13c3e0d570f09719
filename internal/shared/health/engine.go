// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// findings returns everything that is wrong with one node.
func (n *Node) findings(groups []group, now time.Time) []Finding {
	all := n.process()
	if n.Leaderless && slices.ContainsFunc(groups, func(g group) bool { return g.name == DefaultPartition && g.leader != "" }) { // else NoLeader explains it
		all = append(all, Finding{Kind: CutOff, Severity: Critical, Transient: true, Summary: "the client reaches no leader",
			Remedy: "Check the network, firewall rules and certificates between this node and the servers."})
	}
	if n.Report != nil {
		for _, g := range groups {
			if n.Role != Client {
				all = append(all, g.member(n)...)
			}
		}
		all = slices.Concat(all, Disks(n.Report, now), fillingDisks(n.Report), n.integrity(), reported(n.Report), overdueBackup(n, now))
	}
	if n.Role == Client {
		all = n.clientLinks(all, groups)
	}
	for _, f := range n.Host {
		repeated := slices.ContainsFunc(all, func(own Finding) bool { return own.Summary == f.Summary }) ||
			n.Report != nil && slices.ContainsFunc(n.Report.Problems, func(p api.Problem) bool { return p.What == f.Summary })
		if !repeated {
			all = append(all, f)
		}
	}
	for i := range all {
		all[i].Node, all[i].Role = n.Name, n.Role
	}
	return all
}

// clientLinks omits a client node's findings about failed links if another finding explains them. It marks the remaining
// ones as transient, because a client node that has just started reports failed links too.
func (n *Node) clientLinks(all []Finding, groups []group) []Finding {
	explained := n.Leaderless || slices.ContainsFunc(groups, func(g group) bool { return g.leader == "" })
	for i := range all {
		all[i].Transient = all[i].Transient || all[i].Kind == LinkFailed
	}
	return slices.DeleteFunc(all, func(f Finding) bool { return explained && f.Kind == LinkFailed })
}

// process reports an engine that is not known to run.
func (n *Node) process() []Finding {
	f := Finding{Severity: Critical, Detail: n.Reason}
	switch n.Engine {
	case Running:
		return nil
	case Unknown:
		f.Kind, f.Summary = Unreachable, "the node could not be observed"
		f.Remedy = n.advise(
			"Check that the machine is up and reachable. If its host agent has stopped, an apply starts it without restarting the engine.",
			RemedyUnreachable)
	case Starting:
		f.Kind, f.Severity, f.Transient = EngineStarting, Warning, true
		f.Summary, f.Remedy = "the engine is starting", "Wait until it has read its data. If it does not start, check its log."
	case Unresponsive:
		f.Kind, f.Summary, f.Detail = EngineUnresponsive, "the engine does not respond", "its process exists, and is suspended or hung"
		f.Remedy = n.advise("An apply restarts it.", "Restart the engine, and read its log.")
	case Stopped:
		f.Kind, f.Summary = EngineStopped, "the engine is not running"
		f.Remedy = n.advise("An apply starts it.", "Start the engine, and read its log.")
	case Exited:
		f.Kind, f.Summary = EngineExited, "the engine does not stay up"
		f.Remedy = n.advise("An apply starts it, and fails if it exits again. Fix the cause first, unless this apply does.",
			"Read the engine's log, fix the cause, and start it.")
	case Held:
		f.Kind, f.Summary = EngineHeld, "the engine was killed and is blocked in the kernel"
		f.Remedy = "Check the node's disks. If a disk does not recover, restart the machine."
	}
	return []Finding{f}
}

// integrity reports corrupt logs, quarantines, and data that differs between servers.
func (n *Node) integrity() (all []Finding) {
	r := n.Report
	explained := slices.ContainsFunc(r.Problems, func(p api.Problem) bool { return KindOf(p.Kind) == Diverged })
	otherCause := slices.ContainsFunc(r.Problems, func(p api.Problem) bool { return KindOf(p.Kind) == Quarantined })
	for i := range r.Stores {
		s := &r.Stores[i]
		if Corrupt(s.Verification) {
			all = append(all, corruptLog(s)...)
		}
		for _, p := range s.Partitions {
			switch {
			case p.Quarantined() && len(p.StateHash.LostWrites) > 0: // see lostWrites
			case p.Quarantined() && otherCause: // see reported
			case p.Quarantined():
				all = append(all, Finding{Kind: Quarantined, Severity: Critical, Partition: p.Name,
					Summary: fmt.Sprintf("the server is quarantined because its data in partition %s differs from the majority", p.Name),
					Remedy: n.advise(fmt.Sprintf("Set replace_store = %q for this node and apply, or stop the engine and run `holdfast operator reset-server`. "+
						"Any other apply fails until then.", s.ID), "Stop the engine, and run `holdfast operator reset-server`.")})
			case p.StateHash.Mismatch() && !explained:
				all = append(all, Finding{Kind: Diverged, Severity: Critical, Partition: p.Name,
					Summary: "the servers have different data in partition " + p.Name,
					Detail:  "differing servers: " + strings.Join(slices.Concat(p.StateHash.Diverged, p.StateHash.Differing), ", "),
					Remedy:  "Check the engines' logs, and replace the store of the server that differs from the majority."})
			}
		}
	}
	return all
}

func corruptLog(s *api.Store) (all []Finding) {
	v := s.Verification
	if v.ReadChecksumFailures > v.RepairedFailures {
		all = append(all, Finding{Kind: LogCorrupt, Severity: Critical, Remedy: RemedyLogCorrupt,
			Summary: fmt.Sprintf("verification found the log of %s corrupt", s.Path)})
	}
	if v.WriteChecksumFailures > 0 {
		all = append(all, Finding{Kind: LogCorrupt, Variant: Received, Severity: Critical, Remedy: RemedyLogCorrupt,
			Summary: fmt.Sprintf("verification found that the log of %s differs from the leader's", s.Path)})
	}
	return all
}

// Corrupt reports whether the verification of a log has found a mismatch since the engine started, and that mismatch has not
// been repaired.
func Corrupt(v *api.Verification) bool {
	return v != nil && v.ReadChecksumFailures+v.WriteChecksumFailures > v.RepairedFailures
}

// reported converts the problems that the engine found itself.
func reported(r *api.NodeStores) (all []Finding) {
	for _, p := range r.Problems {
		f := Finding{Kind: KindOf(p.Kind), Severity: Warning, Summary: p.What, Detail: p.Why, Remedy: strings.TrimSuffix(p.Next, ".") + "."}
		switch {
		case p.Failing, f.Kind == Diverged:
			f.Severity = Critical
		case f.Kind.Advisory():
			f.Severity = Notice
		}
		all = append(all, f)
	}
	return all
}
