// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package statehash

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/divergence"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/shell"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

func (c *Checker) conclusions() (s divergence.Status, changed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.monitor.Status(), c.changed.Load()
}

// status returns nil while there is nothing to report.
func (c *Checker) status() *api.StateHash {
	if q := c.quarantined.Load(); q != nil {
		return &api.StateHash{
			Index: q.Own.Index, Hash: q.Own.Hash, Tables: maps.Clone(q.Own.Tables), Diverged: []string{c.id}, Quarantined: true,
			LostWrites: lostWrites(c.id, q.Lost),
		}
	}
	s, changed := c.conclusions()
	if s.Own == nil && len(s.Differs) == 0 {
		return nil
	}
	out := &api.StateHash{Current: s.Latest && !changed, Matching: s.Matching}
	if s.Own != nil {
		out.Index, out.Hash, out.Tables = s.Own.Index, s.Own.Hash, maps.Clone(s.Own.Tables)
	}
	for _, id := range slices.Sorted(maps.Keys(s.Differs)) {
		out.LostWrites = append(out.LostWrites, lostWrites(id, s.Differs[id].Lost)...)
		if s.Differs[id].Diverged {
			out.Diverged = append(out.Diverged, id)
		} else {
			out.Differing = append(out.Differing, id)
		}
	}
	return out
}

// Annotate adds the result of the comparison to the partition's status.
func (c *Checker) Annotate(s api.Partition) api.Partition {
	if s.StateHash = c.status(); s.Quarantined() {
		s.State, s.Waiting, s.Error = raft.Shutdown.String(), "", reasonOf(c.quarantined.Load())
	}
	return s
}

// Differs reports whether another server's data is known to differ from this one's.
func (c *Checker) Differs(id string) bool {
	s, _ := c.conclusions()
	_, differs := s.Differs[id]
	return differs
}

// Problems returns the differences that an operator must resolve.
func (c *Checker) Problems() (found []api.Problem) {
	if q := c.quarantined.Load(); q != nil {
		return []api.Problem{c.ownProblem(q)}
	}
	s, _ := c.conclusions()
	for _, id := range slices.Sorted(maps.Keys(s.Differs)) {
		if lost := s.Differs[id].Lost; lost != nil {
			found = append(found, c.lossProblem(id, lost))
			continue
		}
		problem := api.Problem{
			What: fmt.Sprintf("the data of server %s differs from the majority in partition %s", id, c.r.Name()),
			Why:  s.Differs[id].String(),
			Next: fmt.Sprintf("Stop the engine on node %s and run `holdfast operator reset-server` there", peernet.NodeOf(id)),
		}
		if !s.Differs[id].Diverged {
			problem.What = fmt.Sprintf("the data of server %s differs from this server's in partition %s, and no majority agrees", id, c.r.Name())
			problem.Next = "Both keep serving. Start or upgrade any missing voters so that a majority can decide. " +
				"Otherwise save each server's data with `holdfast snapshot save -stale`, and restore the correct copy " +
				"while kv.history.enabled is false, which deletes the history of keys"
		}
		found = append(found, problem)
	}
	return found
}

func (c *Checker) ownProblem(q *divergence.Quarantine) api.Problem {
	if q.Claim != nil {
		return c.claimProblem(q.Claim)
	}
	if q.Lost != nil {
		return c.lossProblem(c.id, q.Lost)
	}
	return api.Problem{
		What: fmt.Sprintf("this server stopped serving partition %s because its data differs from the majority", c.r.Name()),
		Why:  q.Difference().String(),
		Next: fmt.Sprintf("Stop the engine and run `holdfast operator reset-server -http-addr OTHER_SERVER %s`, "+
			"which keeps the old data for inspection", shell.Operand(c.r.Log().StorePath)),
		Failing: true,
	}
}

// hashStats are the metrics of the comparison.
type hashStats struct {
	duration, index, quarantined, mismatched *telemetry.Series
}

func newHashStats(name string) hashStats {
	m, partition := telemetry.Process(), telemetry.Label{Name: "partition", Value: name}
	return hashStats{
		duration:    m.Sample("consistency.hash.duration", partition),
		index:       m.Gauge("consistency.hash.index", partition),
		quarantined: m.Gauge("consistency.quarantined", partition),
		mismatched:  m.Gauge("consistency.mismatched_servers", partition),
	}
}

// Measure sets the gauges.
func (c *Checker) Measure() {
	g, s := &c.stats, c.status()
	if s == nil {
		s = &api.StateHash{}
	}
	g.index.Set(float64(s.Index))
	g.quarantined.SetBool(s.Quarantined)
	g.mismatched.Set(float64(len(s.Differing) + len(s.Diverged)))
}
