// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvhttp

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// maxLaterLosses limits api.KVDiff.LaterLosses.
const maxLaterLosses = 20

// Restore serves /v1/kv-restore/<key>: GET shows what PUT would do.
func (e *Endpoints) Restore(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	keys, err := spanOf(p)
	if err != nil {
		return err
	}
	query, now := r.URL.Query(), time.Now()
	point := kv.RestorePoint{Keys: keys, Except: query["except"]}
	point.At, err = parseRestoreTime(query.Get("at"), now, r.Method == http.MethodGet)
	if err != nil {
		return err
	}
	if err := checkExcept(point); err != nil {
		return err
	}
	if r.Method == http.MethodPut {
		p.Stale = false
	}
	history, err := e.history(w, r, p, keys)
	if err != nil {
		return err
	}
	if err := checkPast(point.At, now, history); err != nil {
		return err
	}
	if r.Method == http.MethodPut {
		return e.restore(w, r, p, point)
	}
	return writeDiff(w, r, p, history, point)
}

// checkPast refuses a time in the future. The leader's clock may be ahead of this server's.
func checkPast(at, now time.Time, history kv.History) error {
	if at.After(now) && at.After(history.Usage().Clock) {
		return request.BadRequest("%s is in the future: the server's time is %s", formatTime(at), formatTime(now))
	}
	return nil
}

// parseRestoreTime parses a time, or a duration before now if relative is true.
func parseRestoreTime(text string, now time.Time, relative bool) (time.Time, error) {
	if at, err := time.Parse(time.RFC3339Nano, text); err == nil {
		return at.UTC().Truncate(time.Microsecond), nil
	}
	if !relative {
		return time.Time{}, request.BadRequest("?at=%.80s is not a time in RFC 3339: use the At of the diff", text)
	}
	ago, err := time.ParseDuration(text)
	if err != nil || ago < 0 {
		return time.Time{}, request.BadRequest("?at=%.80s is neither a time such as 2026-01-02T15:04:05Z, nor how long ago, such as 10m", text)
	}
	return now.Add(-ago).UTC().Truncate(time.Microsecond), nil
}

// checkExcept refuses an omission without an effect, because the caller expects it to protect keys.
func checkExcept(point kv.RestorePoint) error {
	for _, prefix := range point.Except {
		if !point.Keys.Prefix || !strings.HasPrefix(prefix, point.Keys.Key) {
			return request.BadRequest("the omitted prefix %.80q is not under the restored one: specify its whole name", prefix)
		}
	}
	cmd := kv.RestoreKeys(point, 0)
	return cmd.Validate()
}

func formatTime(t time.Time) string {
	return t.UTC().Truncate(time.Microsecond).Format(time.RFC3339Nano)
}

func writeDiff(w http.ResponseWriter, r *http.Request, p *request.Params, history kv.History, point kv.RestorePoint) error {
	page, err := newHistoryPage(p)
	if err != nil {
		return err
	}
	after, err := url.QueryUnescape(p.After)
	if err != nil {
		return request.BadRequest("?after=%.80s is not the Next of a page", p.After)
	}
	return request.WriteValue(w, r, p, func(work *cpugate.Work) (any, error) {
		pace := pacer{work: work}
		all, covered := history.Differences(point, pace.step)
		if !covered {
			refusal := gapError(history, point, pace.step)
			return nil, cmp.Or(pace.err, refusal)
		}
		out := api.KVDiff{At: point.At, Index: history.Index(), Differences: []api.KVDifference{}, Final: history.TooLargeToUndo(all)}
		losses := historyPage{left: maxLaterLosses}
		for _, d := range all {
			one := api.KVDifference{Key: d.Key, Current: versionOf(d.Current), Restored: versionOf(d.Past)}
			out.Add(one)
			switch {
			case !pace.step():
				return nil, pace.err
			case d.Key <= after || out.Next != "":
			case page.takes(d.Key, d.Current, d.Past):
				out.Differences = append(out.Differences, one)
			default: // escaped, because JSON would alter a key that is not UTF-8
				out.Next = url.QueryEscape(out.Differences[len(out.Differences)-1].Key)
			}
			if after == "" && out.Next != "" && d.Current != nil && losses.takes(d.Key, d.Current, d.Past) {
				out.LaterLosses = append(out.LaterLosses, one)
			}
		}
		return out, cmp.Or(pace.err, work.Spend(page.bytes+losses.bytes))
	})
}

// restore leaves every decision to the state machine, which also knows the result of an earlier attempt of the request.
func (e *Endpoints) restore(w http.ResponseWriter, r *http.Request, p *request.Params, point kv.RestorePoint) error {
	if !p.HasCAS {
		return request.BadRequest("a restore requires ?cas with the Index of its diff, which GET returns")
	}
	index, err := number("cas", p.CAS)
	if err != nil {
		return err
	}
	ctx := r.Context()
	authz.AuditDetail(ctx, "at", formatTime(point.At))
	if len(point.Except) > 0 {
		authz.AuditDetail(ctx, "except", fmt.Sprintf("%q", point.Except))
	}
	res, err := e.guard.Apply(ctx, p.Partition, kv.RestoreKeys(point, index))
	switch {
	case err != nil:
		return err
	case res.Code == kv.CodeChanged:
		return request.Error(http.StatusConflict, fmt.Sprintf(
			"nothing was restored: the key %q has changed since the diff. Review a new diff, or omit the key %s", res.Message, omitAdvice))
	case res.Code == kv.CodeLocked:
		return request.Error(http.StatusConflict, fmt.Sprintf(
			"nothing was restored: a session holds the key %q. End the session, or omit the key %s", res.Message, omitAdvice))
	case res.Code == kv.CodeNoHistory:
		return request.Error(http.StatusConflict, "nothing was restored: the history does not cover these keys at that time. A new diff shows why")
	}
	done, err := kv.DecodeRestored(res.Message)
	if err != nil {
		return err
	}
	counts := api.KVCounts{Created: int(done.Created), Changed: int(done.Changed), Deleted: int(done.Deleted)}
	authz.AuditDetail(ctx, "keys", strconv.Itoa(counts.Total()))
	e.guard.RecordRestore(ctx, p.Partition, point.Keys.Key, int64(counts.Total()), "to "+formatTime(point.At))
	out := api.KVRestored{KVCounts: counts, Index: res.Index, UndoAt: done.Before}
	if history, _, err := e.guard.History(ctx, p.Partition, point.Keys, p.Consistency()); err == nil { // the restore has succeeded either way
		point.At = done.Before
		gaps, _ := history.Gaps(point, kv.Unpaced)
		out.Final = len(gaps) > 0 || !history.Enabled()
	}
	return request.WriteJSON(w, out, p.Pretty)
}
