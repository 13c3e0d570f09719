// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/divergence"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/telemetry"
)

// quarantineReason is the partition's error in the status and in responses.
const quarantineReason = "quarantined: its data differs from the majority of the servers"

func (h *stateHashes) conclusions() (s divergence.Status, changed bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mu.monitor.Status(), h.changed.Load()
}

// status returns nil while there is nothing to report.
func (h *stateHashes) status() *api.StateHash {
	if q := h.p.quarantined.Load(); q != nil {
		return &api.StateHash{Index: q.Own.Index, Hash: q.Own.Hash, Tables: maps.Clone(q.Own.Tables), Diverged: []string{h.id}, Quarantined: true}
	}
	s, changed := h.conclusions()
	if s.Own == nil && len(s.Differs) == 0 {
		return nil
	}
	out := &api.StateHash{Current: s.Latest && !changed, Matching: s.Matching}
	if s.Own != nil {
		out.Index, out.Hash, out.Tables = s.Own.Index, s.Own.Hash, maps.Clone(s.Own.Tables)
	}
	for _, id := range slices.Sorted(maps.Keys(s.Differs)) {
		if s.Differs[id].Diverged {
			out.Diverged = append(out.Diverged, id)
		} else {
			out.Differing = append(out.Differing, id)
		}
	}
	return out
}

// annotate adds the result of the comparison to the partition's status.
func (h *stateHashes) annotate(s api.Partition) api.Partition {
	if s.StateHash = h.status(); s.Quarantined() {
		s.State, s.Waiting, s.Error = raft.Shutdown.String(), "", quarantineReason
	}
	return s
}

// differs reports whether another server's data is known to differ from this one's.
func (h *stateHashes) differs(id string) bool {
	s, _ := h.conclusions()
	_, differs := s.Differs[id]
	return differs
}

func (h *stateHashes) problems() (found []api.Problem) {
	if q := h.p.quarantined.Load(); q != nil {
		return []api.Problem{h.ownProblem(q)}
	}
	s, _ := h.conclusions()
	for _, id := range slices.Sorted(maps.Keys(s.Differs)) {
		problem := api.Problem{
			What: fmt.Sprintf("the data of server %s differs from the majority in partition %s", id, h.p.name),
			Why:  s.Differs[id].String(),
			Next: fmt.Sprintf("Stop the engine on node %s and run `holdfast operator reset-server` there", peernet.NodeOf(id)),
		}
		if !s.Differs[id].Diverged {
			problem.What = fmt.Sprintf("the data of server %s differs from this server's in partition %s, and no majority agrees", id, h.p.name)
			problem.Next = "Both keep serving. Start or upgrade any missing voters so that a majority can decide. " +
				"Otherwise save each server's data with `holdfast snapshot save -stale`, and restore the correct copy"
		}
		found = append(found, problem)
	}
	return found
}

func (h *stateHashes) ownProblem(q *divergence.Quarantine) api.Problem {
	storePath := filepath.Dir(filepath.Dir(h.p.dir))
	return api.Problem{
		What: fmt.Sprintf("this server stopped serving partition %s because its data differs from the majority", h.p.name),
		Why:  q.Difference().String(),
		Next: fmt.Sprintf("Stop the engine and run `holdfast operator reset-server -http-addr OTHER_SERVER %s`, "+
			"or set replace_store in the cluster's configuration. Both keep the old data for inspection", storePath),
		Failing: true,
	}
}

// hashStats are the metrics of the comparison.
type hashStats struct {
	duration, index, quarantined, mismatched *telemetry.Series
}

func newHashStats(m *telemetry.Sink, partition telemetry.Label) hashStats {
	return hashStats{
		duration:    m.Sample("consistency.hash.duration", partition),
		index:       m.Gauge("consistency.hash.index", partition),
		quarantined: m.Gauge("consistency.quarantined", partition),
		mismatched:  m.Gauge("consistency.mismatched_servers", partition),
	}
}

func (g *hashStats) set(s *api.StateHash) {
	if s == nil {
		s = &api.StateHash{}
	}
	g.index.Set(float64(s.Index))
	g.quarantined.SetBool(s.Quarantined)
	g.mismatched.Set(float64(len(s.Differing) + len(s.Diverged)))
}
