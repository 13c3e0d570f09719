// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// electionTime is how long a server may be without a leader because of an ordinary election.
const electionTime = 10 * time.Second

// group is the raft group of one partition, as all its observed servers report it.
type group struct {
	name, leader string
	term, commit uint64 // the leader's term, and the highest commit index
	noProgress   string // why the leader cannot commit, or the empty string
}

// groupsOf returns the reported partitions in the order of their names.
func groupsOf(nodes []Node) []group {
	byName := map[string]group{}
	for i := range nodes {
		for _, p := range nodes[i].Report.Partitions() {
			g := byName[p.Name]
			g.name, g.commit = p.Name, max(g.commit, p.CommitIndex)
			leader := p.Leader
			if p.State == "Leader" {
				leader = nodes[i].Name
			}
			if leader != "" && (g.leader == "" || p.Term > g.term) && mayLead(nodes, leader, p.Name) {
				g.leader, g.term, g.noProgress = leader, p.Term, ""
			}
			if g.leader == nodes[i].Name && p.Term == g.term {
				g.noProgress = p.NoProgress
			}
			byName[p.Name] = g
		}
	}
	return slices.SortedFunc(maps.Values(byName), func(a, b group) int { return strings.Compare(a.name, b.name) })
}

// mayLead reports whether the named node leads the partition, or was not observed. Followers name a leader for a
// while after it has stopped.
func mayLead(nodes []Node, name, partition string) bool {
	i := slices.IndexFunc(nodes, func(n Node) bool { return n.Name == name })
	if i < 0 || nodes[i].Engine == Unknown {
		return true
	}
	p, _ := nodes[i].partition(partition)
	return p.State == "Leader"
}

// commits reports whether the group has a leader that is not known to be unable to commit.
func (g group) commits() bool { return g.leader != "" && g.noProgress == "" }

// findings reports a leader that cannot commit. It reports a missing leader unless every server has a more specific reason,
// such as a pending bootstrap.
func (g group) findings(nodes []Node) []Finding {
	if g.noProgress != "" {
		return []Finding{{
			Kind: NoProgress, Severity: Critical, Partition: g.name, Detail: g.noProgress,
			Summary: fmt.Sprintf("%s, the leader of partition %s, cannot commit writes", g.leader, g.name),
			Remedy:  "Check the servers' disks, and the network between them. Leadership moves automatically if another server can commit.",
		}}
	}
	if g.leader != "" {
		return nil
	}
	for i := range nodes {
		p, ok := nodes[i].partition(g.name)
		if state, _ := p.Verdict(); ok && (state == api.PartitionLeaderless || state == api.PartitionServing) {
			return []Finding{g.noLeader(nodes)}
		}
	}
	return nil
}

func (g group) noLeader(nodes []Node) Finding {
	var running, missing []string
	electing := false
	for i := range nodes {
		n := &nodes[i]
		if n.Role != Voter {
			continue
		}
		if p, ok := n.partition(g.name); ok {
			running, electing = append(running, n.Name), electing || recentContact(p)
		} else {
			missing = append(missing, n.Name)
		}
	}
	f := Finding{
		Kind: NoLeader, Severity: Critical, Partition: g.name, Transient: electing && len(running) > len(missing),
		Summary: fmt.Sprintf("partition %s has no leader and accepts no writes", g.name),
		Remedy:  RemedyNoLeader,
	}
	var details []string
	if len(running) > 0 {
		details = append(details, "voters without a leader: "+strings.Join(running, ", "))
	}
	if len(missing) > 0 {
		details = append(details, "voters that are down or unreachable: "+strings.Join(missing, ", "))
	}
	f.Detail = strings.Join(details, "; ")
	return f
}

// recentContact reports whether the server had a leader within electionTime, or has not had one since it started.
func recentContact(p api.Partition) bool { return p.LastContactMS < electionTime.Milliseconds() }

// member returns the findings about a running server's part in the group.
func (g group) member(n *Node) []Finding {
	p, _ := n.partition(g.name)
	f := Finding{Severity: Warning, Partition: g.name}
	switch state, why := p.Verdict(); {
	case p.Quarantined(): // reported with its store
		return nil
	case state == api.PartitionFailed:
		f.Kind, f.Severity, f.Detail = PartitionFailed, Critical, why
		f.Summary, f.Remedy = fmt.Sprintf("partition %s has failed", g.name), "Check the engine's log, fix the cause, and restart the engine."
	case state == api.PartitionJoining:
		f.Kind, f.Detail = Joining, why
		f.Summary = fmt.Sprintf("the server is not a full member of partition %s yet", g.name)
		f.Remedy = "It joins automatically. Until then, do not stop another server."
	case g.leader == "":
		return nil
	case g.leader != n.Name && (p.Leader != g.leader || p.State == "Leader"):
		f.Kind, f.Severity, f.Transient = CutOff, Critical, p.Leader != "" || recentContact(p)
		f.Summary = fmt.Sprintf("the server has no contact with %s, the leader of partition %s", g.leader, g.name)
		f.Remedy = "Check the network, firewall rules and certificates between the servers. It rejoins automatically."
		if p.LastContactMS > 0 {
			f.Detail = fmt.Sprintf("the last contact was %v ago", (time.Duration(p.LastContactMS) * time.Millisecond).Round(time.Second))
		}
	case !CaughtUp(p.AppliedIndex, g.commit):
		f.Kind, f.Transient = Lagging, true
		f.Summary, f.Detail = "the server lags in partition "+g.name, fmt.Sprintf("it is %d entries behind", g.commit-p.AppliedIndex)
		f.Remedy = "If it does not catch up, check the other findings about it and the leader, and then its CPU and network."
	case p.NotReady != "" && g.commits():
		f.Kind, f.Transient, f.Detail = NotServing, true, p.NotReady
		f.Summary = "the server is not ready in partition " + g.name
		f.Remedy = RemedyNotServing
	default:
		return nil
	}
	unready := p.NotReady != "" || p.State == "Waiting" // a server that has not started raft gives no other reason
	if unready && (f.Kind == Joining || f.Kind == Lagging) {
		f.Variant = Unready
	}
	return []Finding{f}
}

// MaxLag is how many log entries a server may lack and still count as caught up.
const MaxLag = 256

// CaughtUp reports whether a server at index is within MaxLag of the commit index.
func CaughtUp(index, commit uint64) bool { return commit <= index+MaxLag }

// FailureTolerance returns how many more healthy voters a raft group can lose and keep its quorum.
func FailureTolerance(voters, healthy int) int { return max(healthy-(voters/2+1), 0) }

// Follower is a leader's view of another server.
type Follower struct {
	// Silent is the time since its last acknowledgement, and Index the last entry that it acknowledged.
	Silent time.Duration
	Index  uint64
	// Diverged is true if its data differs from the leader's.
	Diverged bool
	// Blocking is true if it lacks entries that the leader has long been unable to commit. The commit index then stands
	// still, so the distance to it means nothing.
	Blocking bool
}

// Healthy reports whether the leader can rely on the server for its quorum.
func (f Follower) Healthy(commit uint64, maxSilence time.Duration) bool {
	return f.Silent <= maxSilence && CaughtUp(f.Index, commit) && !f.Diverged && !f.Blocking
}
