// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvhttp

import (
	"cmp"
	"net/http"
	"net/url"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/linediff"
)

const (
	// maxLaterLosses limits api.KVDiff.LaterLosses, maxOmitted the lists of api.KVOmitted, and maxLines the diff of one value.
	maxLaterLosses = 20
	maxOmitted     = 10_000
	maxLines       = 200
	// lineEffort is the effort of comparing one byte by line.
	lineEffort = 8
)

// A planner plans a restore or an undo.
type planner = func(kv.Pace) (kv.Plan, error)

// writeDiff responds with one page of a plan.
func writeDiff(w http.ResponseWriter, r *http.Request, p *request.Params, makePlan planner) error {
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
		plan, err := makePlan(pace.step)
		if err != nil {
			return nil, cmp.Or(pace.err, err)
		}
		out := pageOfPlan(&plan, page, after, &pace)
		if r.URL.Query().Has("lines") {
			for _, list := range [][]api.KVDifference{out.Differences, out.LaterLosses} {
				for i, d := range list {
					list[i].Lines = pace.lines(d.Current, d.Restored)
				}
			}
		}
		return out, pace.err
	})
}

func pageOfPlan(plan *kv.Plan, page historyPage, after string, pace *pacer) api.KVDiff {
	out := api.KVDiff{At: plan.At, Index: plan.Index, Differences: []api.KVDifference{}, Final: plan.Final}
	if after == "" {
		out.Omitted, out.Run = omittedOf(plan), plan.Run
	}
	losses := historyPage{left: maxLaterLosses}
	for _, d := range plan.Differences {
		one := api.KVDifference{Key: d.Key, Current: versionOf(d.Current), Restored: versionOf(d.Past)}
		out.Add(one)
		switch {
		case !pace.step():
			return out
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
	pace.spend(page.bytes + losses.bytes)
	return out
}

func omittedOf(plan *kv.Plan) *api.KVOmitted {
	out := &api.KVOmitted{
		Skipped: len(plan.Skips) + plan.HiddenSkips, Skips: plan.Skips[:min(len(plan.Skips), maxOmitted)],
		Unchanged: plan.Unchanged, Unrecorded: len(plan.Unrecorded) + plan.HiddenUnrecorded,
	}
	for _, span := range plan.Unrecorded[:min(len(plan.Unrecorded), maxOmitted)] {
		out.UnrecordedKeys = append(out.UnrecordedKeys, api.KVKeys{Key: span.Key, Recurse: span.Prefix})
	}
	return out
}

// lines returns the unified diff of two versions, either of which may be nil.
func (p *pacer) lines(from, to *api.KVVersion) string {
	a, b := cmp.Or(from, &api.KVVersion{}).Value, cmp.Or(to, &api.KVVersion{}).Value
	if !p.spend(lineEffort * (len(a) + len(b))) {
		return ""
	}
	return strings.Join(linediff.Lines(a, b, maxLines), "\n")
}
