// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"context"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// The catalog shows neither what it has refused nor what it no longer has. The timeline does.

// explainFromEvents adds why a service has no instances, and why the checks of an instance may be outdated.
func (e *explanation) explainFromEvents(ctx context.Context) {
	switch {
	case e.subject.datacenter != "" || e.leaderless:
	case len(e.out.Instances) == 0 && e.subject.kind == kindService:
		e.noteAbsence(e.events(ctx, api.TimelineService, api.TimelineRefusal))
	case slices.ContainsFunc(e.out.Instances, failsCheck):
		e.addRefusals(e.events(ctx, api.TimelineRefusal))
	}
}

func failsCheck(i api.ExplainedInstance) bool {
	return i.Datacenter == "" && slices.ContainsFunc(i.Reasons, func(r api.Reason) bool { return r.Check != "" && r.Code != api.ReasonNodeCheck })
}

// events returns those that the caller may read, the newest first, without the conditions that have ended.
func (e *explanation) events(ctx context.Context, kinds ...api.TimelineKind) []api.TimelineEvent {
	ctx, cancel := context.WithTimeout(ctx, callerTimeout)
	defer cancel()
	query := url.Values{"limit": {strconv.Itoa(api.MaxTimelineLimit)}}
	for _, kind := range kinds {
		query.Add("kind", string(kind))
	}
	var t api.Timeline
	c := remoteCatalog{Remote: Remote{Transport: e.in.Requests}, freshness: Freshness{Leader: true}, takesTurns: true}
	if err := c.get(ctx, api.TimelinePath, query, &t); err != nil {
		return nil // the rest of the explanation holds without them
	}
	slices.Reverse(t.Events)
	return slices.DeleteFunc(t.Events, func(event api.TimelineEvent) bool { return event.Span != nil && !event.Span.Ongoing })
}

// noteAbsence describes the newest event about the service.
func (e *explanation) noteAbsence(events []api.TimelineEvent) {
	i := slices.IndexFunc(events, func(event api.TimelineEvent) bool { return strings.EqualFold(event.Subject, e.subject.name) })
	if i < 0 {
		return
	}
	event := &events[i]
	if event.Kind == api.TimelineRefusal {
		e.out.Notes = append(e.out.Notes, refusalReason(event, "the catalog has refused its registration on node "+event.Node))
		return
	}
	why := reason(api.ReasonDeregistered, "%s from node %s at %s", event.Summary, event.Node, event.At.UTC().Format(time.RFC3339))
	if event.Author != nil {
		why.Text += ", by " + event.Author.String()
	}
	e.out.Notes = append(e.out.Notes, why)
}

func (e *explanation) addRefusals(events []api.TimelineEvent) {
	type placement struct{ node, service string }
	refused := map[placement]*api.TimelineEvent{}
	for i := range events {
		refused[placement{strings.ToLower(events[i].Node), events[i].Subject}] = &events[i]
	}
	for i := range e.out.Instances {
		instance := &e.out.Instances[i]
		if event := refused[placement{strings.ToLower(instance.Node), instance.Service}]; event != nil && failsCheck(*instance) {
			why := refusalReason(event, "its checks may pass by now, but the catalog has refused their updates")
			instance.Reasons = slices.Insert(instance.Reasons, 0, why)
		}
	}
}

func refusalReason(event *api.TimelineEvent, text string) api.Reason {
	return api.Reason{Code: api.ReasonRefused, Text: text, Since: event.At, Detail: strings.TrimSuffix(event.Detail, "."), Remedy: event.Remedy}
}
