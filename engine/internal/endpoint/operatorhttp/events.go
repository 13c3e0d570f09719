// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operatorhttp

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
)

// Events serves the timeline.
func (e *Endpoints) Events(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	q, err := parseTimelineQuery(r.URL.Query())
	if err != nil {
		return err
	}
	timeline, err := e.guard.Events(r.Context(), q)
	if err != nil {
		return err
	}
	e.dropLostChanges(r.Context(), timeline.Events)
	return request.WriteJSON(w, timeline, p.Pretty)
}

// dropLostChanges withdraws the undo of the events whose first command has expired, or was evicted or purged.
func (e *Endpoints) dropLostChanges(ctx context.Context, events []api.TimelineEvent) {
	offered := map[string][]uint64{}
	for i := range events {
		if event := &events[i]; !event.Change.IsZero() {
			offered[event.Partition] = append(offered[event.Partition], event.Change.First)
		}
	}
	for partition, indexes := range offered {
		lost := e.guard.LostChanges(ctx, partition, indexes)
		for i := range events {
			if event := &events[i]; event.Partition == partition && lost[event.Change.First] {
				event.Change = api.ChangeID{}
			}
		}
	}
}

func parseTimelineQuery(v url.Values) (q api.TimelineQuery, err error) {
	q.Node, q.Subject, q.Accessor = v.Get("node"), v.Get("subject"), v.Get("accessor")
	q.Exact = v.Has("exact") && v.Get("exact") != "false"
	if q.Since, err = parseTime(v, "since"); err != nil {
		return q, err
	}
	if q.Until, err = parseTime(v, "until"); err != nil {
		return q, err
	}
	for _, name := range v["kind"] {
		kind := api.TimelineKind(name)
		if !slices.Contains(api.TimelineKinds(), kind) {
			return q, request.BadRequest("?kind must be one of %v, not %.40q", api.TimelineKinds(), name)
		}
		if !slices.Contains(q.Kinds, kind) {
			q.Kinds = append(q.Kinds, kind)
		}
	}
	if v.Has("limit") {
		q.Limit, err = strconv.Atoi(v.Get("limit"))
		if err != nil || q.Limit < 1 || q.Limit > api.MaxTimelineLimit {
			return q, request.BadRequest("?limit must be a number from 1 to %d", api.MaxTimelineLimit)
		}
	}
	return q, nil
}

func parseTime(v url.Values, name string) (time.Time, error) {
	if !v.Has(name) {
		return time.Time{}, nil
	}
	at, err := time.Parse(time.RFC3339, v.Get(name))
	if err != nil {
		return at, request.BadRequest("?%s must be a time such as 2026-01-02T15:04:05Z, not %.40q", name, v.Get(name))
	}
	return at, nil
}
