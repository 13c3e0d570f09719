// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clusterstatus

import (
	"cmp"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// maxHistory is how many incidents a server keeps, and a survey returns.
const maxHistory = 20

// A History derives incidents from successive reports of one server. The zero value is empty.
type History struct {
	incidents atomic.Pointer[[]api.Incident]

	// Only Observe uses these.
	terms      map[string]uint64   // of the last known leader, by partition
	logs       map[string]logState // by store
	departures []api.Departure     // of the previous report
}

type logState struct {
	switches uint64
	blocked  bool
}

// Incidents returns the recent incidents, the oldest first. The result must not be modified.
func (h *History) Incidents() []api.Incident {
	if all := h.incidents.Load(); all != nil {
		return *all
	}
	return nil
}

// Observe records what has changed since the previous report. One goroutine calls it periodically.
func (h *History) Observe(r *api.NodeStores, now time.Time) {
	if h.terms == nil {
		h.terms, h.logs = map[string]uint64{}, map[string]logState{}
	}
	var found []api.Incident
	for i := range r.Stores {
		s := &r.Stores[i]
		for _, p := range s.Partitions {
			if last := h.terms[p.Name]; p.Leader != "" && p.Term > last {
				h.terms[p.Name] = p.Term
				if last > 0 || p.State == "Leader" { // the first leader that a follower sees may have been elected long ago
					found = append(found, api.Incident{At: now, Kind: api.IncidentElection, Node: p.Leader,
						Detail: fmt.Sprintf("became the leader of partition %s in term %d", p.Name, p.Term)})
				}
			}
		}
		for _, incident := range h.observeLog(s, now) {
			incident.Node = r.Node
			found = append(found, incident)
		}
	}
	for _, d := range r.Departures {
		if !slices.Contains(h.departures, d) {
			found = append(found, api.Incident{At: d.At, Kind: api.IncidentDeparture, Node: d.Node,
				Detail: fmt.Sprintf("stopped responding after it reported that %s (%s)", d.Condition.Reason, d.Condition.Disk)})
		}
	}
	h.departures = r.Departures
	if len(found) > 0 {
		all := slices.Concat(h.Incidents(), found)
		h.incidents.Store(new(all[max(0, len(all)-maxHistory):]))
	}
}

func (h *History) observeLog(s *api.Store, now time.Time) (found []api.Incident) {
	f, was := &s.Failover, h.logs[s.Path]
	state := f.Verdict().State
	is := logState{switches: f.SwitchCount, blocked: state == api.LogDiskHangs || state == api.LogDiskFails}
	h.logs[s.Path] = is
	if is.switches > was.switches && f.LastSwitch != nil {
		incident := api.Incident{At: f.LastSwitch.At, Kind: api.IncidentFailback, Detail: "returned the log of " + s.Path + " to its data disk"}
		if f.Active == api.Secondary {
			incident.Kind, incident.Detail = api.IncidentFailover, "moved the log of "+s.Path+" to its side disk: "+f.LastSwitch.Reason
		}
		found = append(found, incident)
	}
	if is.blocked && !was.blocked {
		found = append(found, api.Incident{At: now, Kind: api.IncidentStall,
			Detail: "could not write the log of " + s.Path + ": " + cmp.Or(f.PrimaryError, "the data disk did not respond")})
	}
	return found
}
