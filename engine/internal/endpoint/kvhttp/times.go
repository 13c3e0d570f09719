// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvhttp

import (
	"fmt"
	"net/http"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/timearg"
)

// clockTolerance is how far the history may be ahead of this server's clock.
const clockTolerance = 5 * time.Second

// A pastTime is the time in ?at, and the time of its request.
type pastTime struct {
	at, now  time.Time
	relative bool
}

// parsePastTime accepts whatever the command line does in a read. A write must repeat the exact time of its diff.
func parsePastTime(r *http.Request) (pastTime, error) {
	text, now := r.URL.Query().Get("at"), time.Now()
	if at, err := time.Parse(time.RFC3339Nano, text); err == nil {
		return pastTime{at: at.UTC().Truncate(time.Microsecond), now: now}, nil
	}
	if r.Method != http.MethodGet {
		return pastTime{}, request.BadRequest("?at=%.80s is not a time in RFC 3339: use the At of the diff", text)
	}
	parsed, err := timearg.Parse(text, time.UTC)
	if err != nil {
		return pastTime{}, request.BadRequest("?at=%.80s is neither a time with its zone, nor how long ago: %v", text, err)
	}
	return pastTime{at: parsed.Resolve(now).UTC().Truncate(time.Microsecond), now: now, relative: parsed.At.IsZero()}, nil
}

// checkPast refuses a time in the future. The leader's clock may be ahead of this server's.
func (t pastTime) checkPast(history kv.History) error {
	if t.at.After(t.now) && t.at.After(history.Usage().Clock) {
		return request.BadRequest("%s is in the future: the server's time is %s", formatTime(t.at), formatTime(t.now))
	}
	return nil
}

// checkClocks refuses a time that would select other changes than the user means, because a clock is or was wrong.
func (e *Endpoints) checkClocks(t pastTime, history kv.History, keys kv.KeySpan, pace kv.Pace) error {
	const advice = "Use holdfast kv undo, which needs no clock, or a time that holdfast kv history lists"
	if t.relative && e.node.ClockProblem != nil {
		if problem := e.node.ClockProblem(); problem != nil {
			return request.Error(http.StatusConflict, fmt.Sprintf("this server cannot tell how long ago a change was: %s (%s). %s", problem.What, problem.Why, advice))
		}
	}
	limit := t.now.Add(clockTolerance)
	if t.at.After(limit) || !history.ChangedAfter(keys, limit, pace) || !t.relative && history.DatesChange(keys, t.at, pace) {
		return nil
	}
	return request.Error(http.StatusConflict, fmt.Sprintf("a clock is or was wrong: the history dates changes of %s up to %v in the future. %s",
		describeSpan(keys), history.Usage().Clock.Sub(t.now).Round(time.Second), advice))
}

func formatTime(t time.Time) string {
	return t.UTC().Truncate(time.Microsecond).Format(time.RFC3339Nano)
}
