// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

const (
	// statusLag is how long the status may contradict the servers' state, which is not read at one instant.
	statusLag = 3 * time.Second
	// maxClockSkew is the largest difference between two clocks that the status does not report.
	maxClockSkew = 5 * time.Second
)

// A statusJudge requires the status to show different replicas, two processes of a server, and different clocks.
type statusJudge struct {
	w     *world
	since map[string]time.Time // when each current contradiction was first seen
}

func (j *statusJudge) check() {
	w := j.w
	w.sample()
	nodes := w.Observe()
	verdict := health.Judge(nodes, time.Now())
	found := slices.Concat(w.acceptedTwins(), w.misreportedClocks(verdict))
	if verdict.Status == health.Healthy {
		found = append(found, differentReplicas(nodes)...)
	}
	since := map[string]time.Time{}
	for _, text := range found {
		since[text] = cmp.Or(j.since[text], time.Now())
		if time.Since(since[text]) >= statusLag && !w.Failed() {
			w.Fail("%s\n%s", text, w.describe(w.members()))
		}
	}
	j.since = since
}

// differentReplicas compares the servers of a healthy cluster with their leaders. It does not depend on their state hashes.
func differentReplicas(nodes []health.Node) (found []string) {
	leaders := map[string]api.Partition{}
	for _, n := range nodes {
		for _, p := range n.Report.Partitions() {
			if p.State == "Leader" {
				leaders[p.Name] = p
			}
		}
	}
	for _, n := range nodes {
		for _, p := range n.Report.Partitions() {
			leader, observed := leaders[p.Name]
			differs := p.AppliedIndex == leader.AppliedIndex && (p.Index != leader.Index || p.Keys != leader.Keys)
			if observed && (differs || p.AppliedIndex > leader.LastIndex) {
				found = append(found, fmt.Sprintf("the cluster is healthy, although the replica of %s on %s differs from the leader's", p.Name, n.Name))
			}
		}
	}
	return found
}

// acceptedTwins finds a copy and its original that keep running although another server reaches both.
func (w *world) acceptedTwins() (found []string) {
	since := time.Now().Add(-noticeTime)
	serves := func(s *machine) bool { return s.healthySince(since) && !s.quarantined() }
	for _, s := range w.copies() {
		if serves(s) && serves(s.identity()) && len(w.observersOf(s, since)) > 0 {
			found = append(found, fmt.Sprintf("%s and its copy on %s both run, although another server reaches both", s.identity().name, s.name))
		}
	}
	return found
}

// judgeDuplicateReport requires a server to report the duplicate when a running process has been refused.
func (w *world) judgeDuplicateReport(refused *machine) {
	for _, s := range without(slices.Concat(w.members(), w.copies()), refused) {
		n := s.running()
		if n == nil && !s.stopped() { // it starts or stops, and has no status
			return
		}
		if n != nil && slices.ContainsFunc(n.Stores().Problems, func(p api.Problem) bool { return p.Kind == string(health.DuplicateServer) }) {
			return
		}
	}
	w.Fail("the process on %s was refused as a duplicate, and no server reports that", refused.name)
}

// misreportedClocks compares the status with the clocks, while all servers are healthy and connected.
func (w *world) misreportedClocks(verdict health.Verdict) (found []string) {
	since, members := time.Now().Add(-noticeTime), w.members()
	if len(w.healthySince(since)) < len(members) || !w.connectedSince(members, since) {
		return nil
	}
	for _, s := range members {
		differs := func(by time.Duration) bool {
			others := without(members, s)
			far := slices.DeleteFunc(slices.Clone(others), func(o *machine) bool { return s.timeOfDay().Sub(o.timeOfDay()).Abs() <= by })
			return 2*len(far) > len(others)
		}
		reported := slices.ContainsFunc(verdict.Of(s.name), func(f health.Finding) bool { return f.Kind == health.ClockSkew })
		switch {
		case reported && !differs(maxClockSkew):
			found = append(found, "the status reports the clock of "+s.name+", which agrees with the others")
		case !reported && differs(2*maxClockSkew): // a slow link hides a small difference
			found = append(found, "the status does not report that the clock of "+s.name+" differs")
		}
	}
	return found
}
