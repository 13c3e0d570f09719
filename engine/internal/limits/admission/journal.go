// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// ReportWindow is how long the status shows a refusal, and the minimum time between log lines about one limit.
const ReportWindow = time.Minute

// TurnedAwayWindow is how long the status shows that a new connection did not fit. It spans several scrapes of the metrics.
const TurnedAwayWindow = 5 * time.Minute

// A journal puts what the ledger records into the metrics, the log and the status. The status names a client only as a subject.
type journal struct {
	log hclog.Logger

	mu struct {
		sync.Mutex
		episodes map[subject]*episode // the limits are constants, so it stays small
		// turnedAway is why the latest connection did not fit, or nil.
		turnedAway   *budget.Refusal
		turnedAwayAt time.Time
	}
}

type subject struct {
	limit    budget.Limit
	severity budget.Severity
}

// An episode is a series of refusals without a pause of ReportWindow.
type episode struct {
	latest     *budget.Refusal
	count      int
	at, logged time.Time
}

func newJournal(log hclog.Logger) *journal {
	j := &journal{log: log}
	j.mu.episodes = map[subject]*episode{}
	return j
}

func (j *journal) record(r *budget.Refusal) {
	telemetry.Process().Counter("http.requests.limited", telemetry.Label{Name: "limit", Value: string(r.Limit)}).Add(1)
	count, due := j.add(r, time.Now())
	if !due {
		return
	}
	level := hclog.Warn
	if r.Severity == budget.Exhaustion {
		level = hclog.Error
	}
	client, _ := r.Client()
	j.log.Log(level, "a client exceeded a limit", "limit", string(r.Limit), "client", client.String(), "count", count, "why", r.Why, "next", r.Next)
}

// turnAway records a new connection that does not fit. If its request is refused, that is recorded too, with its client.
func (j *journal) turnAway(r *budget.Refusal) {
	telemetry.Process().Counter("http.connections.refused").Add(1)
	j.mu.Lock()
	defer j.mu.Unlock()
	j.mu.turnedAway, j.mu.turnedAwayAt = r, time.Now()
}

// add returns the number of refusals in the episode, and whether this one must be logged.
func (j *journal) add(r *budget.Refusal, now time.Time) (count int, due bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	key := subject{r.Limit, r.Severity}
	e := j.mu.episodes[key]
	if e == nil || now.Sub(e.at) > ReportWindow {
		e = &episode{}
		j.mu.episodes[key] = e
	}
	e.latest = r
	e.at = now
	e.count++
	due = now.Sub(e.logged) >= ReportWindow
	if due {
		e.logged = now
	}
	return e.count, due
}

func (j *journal) problems(now time.Time) (found []api.Problem) {
	j.mu.Lock()
	defer j.mu.Unlock()
	urgency := func(s subject) int {
		return slices.Index([]budget.Severity{budget.Overload, budget.Exhaustion}, s.severity)
	}
	subjects := slices.SortedFunc(maps.Keys(j.mu.episodes), func(a, b subject) int {
		return cmp.Or(cmp.Compare(urgency(b), urgency(a)), cmp.Compare(a.limit, b.limit), cmp.Compare(a.severity, b.severity))
	})
	for _, s := range subjects {
		if e := j.mu.episodes[s]; now.Sub(e.at) <= ReportWindow {
			found = append(found, e.problem())
		}
	}
	if r := j.mu.turnedAway; r != nil && now.Sub(j.mu.turnedAwayAt) <= TurnedAwayWindow {
		found = append(found, api.Problem{
			Kind: string(health.TurnedAway), What: "the node has had no capacity for a new connection in the last five minutes", Why: r.Why, Next: r.Next,
		})
	}
	return found
}

func (e *episode) problem() api.Problem {
	r := e.latest
	p := api.Problem{Kind: string(health.Limited), Why: fmt.Sprintf("%s (%d so far)", r.Why, e.count), Next: r.Next}
	if family, _ := settings.FamilyOf(r.Setting); family != nil {
		p.Next = strings.Replace(r.Next, family.Pattern(), r.Setting, 1)
		p.Subjects = &api.Subjects{List: []api.Subject{{Type: api.SubjectSetting, Name: r.Setting}}}
	}
	switch r.Severity {
	case budget.Exhaustion:
		p.Kind = string(health.Overloaded)
		p.What = "clients are refused because the node has no file descriptors left"
		p.Failing = true
	case budget.Overload:
		p.Kind = string(health.Overloaded)
		p.What = fmt.Sprintf("the node refuses requests of a client that overloads it (%s)", r.Limit)
	case budget.Crowding:
		p.What = fmt.Sprintf("the node closes idle or stalled connections to make room (%s)", r.Limit)
	case budget.Policy, budget.Quota:
		p.What = fmt.Sprintf("a client exceeds a limit (%s)", r.Limit)
	case budget.Tolerated:
		p.What = fmt.Sprintf("a client exceeds a limit that is not enforced (%s)", r.Limit)
	}
	return p
}
