// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package timeline

import (
	"cmp"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// maxIncidents is how many incidents the status has.
const maxIncidents = 20

// Incidents returns the latest elections and disk faults of all servers, for the status, the oldest first. It contacts no other
// server. The result must not be modified.
func (t *Timeline) Incidents() []api.Incident {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.incidentsAt != t.mu.set.revision {
		t.mu.incidents = incidentsOf(eventsOf(t.mu.set.of(api.TimelineElection, api.TimelineFinding), nil))
		t.mu.incidentsAt = t.mu.set.revision
	}
	return t.mu.incidents
}

func incidentsOf(events []api.TimelineEvent) (all []api.Incident) {
	for _, e := range events {
		incident := api.Incident{At: e.At, Node: e.Node}
		problem := strings.TrimSuffix(e.Summary+": "+e.Detail, ": ")
		switch kind := health.Kind(e.Subject); {
		case e.Kind == api.TimelineElection:
			incident.Kind, incident.Detail = api.IncidentElection, strings.TrimPrefix(e.Summary, theServer+" ")
		case kind == health.LostWithDisk:
			incident.Kind, incident.Detail = api.IncidentDeparture, strings.TrimPrefix(problem, theServer+" ")
		case kind == health.DiskHung, kind == health.DiskFailed:
			incident.Kind, incident.Detail = api.IncidentStall, "reported that "+problem
		case kind == health.FailedOver:
			incident.Kind, incident.Detail = api.IncidentFailover, "reported that "+problem
		default:
			continue
		}
		all = append(all, incident)
		if incident.Kind == api.IncidentFailover && e.Span != nil && !e.Span.Until.IsZero() && !e.Span.Interrupted {
			detail := cmp.Or(strings.TrimPrefix(e.Span.Outcome, "node "+e.Node+" "), "stopped writing a log to its side disk")
			all = append(all, api.Incident{At: e.Span.Until, Kind: api.IncidentFailback, Node: e.Node, Detail: detail})
		}
	}
	slices.SortStableFunc(all, func(a, b api.Incident) int { return a.At.Compare(b.At) })
	return slices.Clip(all[max(len(all)-maxIncidents, 0):])
}
