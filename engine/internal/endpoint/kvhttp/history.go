// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvhttp

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

const (
	// defaultHistoryLimit is the length of a page without ?limit.
	defaultHistoryLimit = 100
	// historyStep is the effort of visiting one change, and revisionBytes estimates its JSON without the key and the values.
	historyStep, revisionBytes = 64, 256
)

var errHistoryOff = request.Error(http.StatusConflict,
	"the history of keys is disabled. To record changes from now on, set "+settings.History+" to true")

var actionNames = map[kv.Action]api.KVAction{
	kv.ActionSet: api.KVSet, kv.ActionLock: api.KVLock, kv.ActionUnlock: api.KVUnlock,
	kv.ActionDelete: api.KVDelete, kv.ActionDeleteTree: api.KVDeleteTree,
	kv.ActionSessionRelease: api.KVSessionRelease, kv.ActionSessionDelete: api.KVSessionDelete,
	kv.ActionRestoreSet: api.KVRestoreSet, kv.ActionRestoreDelete: api.KVRestoreDelete, kv.ActionSwitch: api.KVSnapshot,
	kv.ActionRestoreMany: api.KVRestoreMany,
}

// History serves /v1/kv-history/<key>.
func (e *Endpoints) History(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	keys, err := spanOf(p)
	if err != nil {
		return err
	}
	if r.Method == http.MethodDelete {
		return e.purge(w, r, p, keys)
	}
	if r.URL.Query().Has("at") {
		return e.getAt(w, r, p, keys)
	}
	page, err := newHistoryPage(p)
	if err != nil {
		return err
	}
	after, err := parseRevisionPosition(p.After)
	if err != nil {
		return err
	}
	history, err := e.history(w, r, p, keys)
	if err != nil {
		return err
	}
	query := r.URL.Query()
	selection, err := e.parseSelection(r, p, keys)
	if err != nil {
		return err
	}
	return request.WriteValue(w, r, p, func(work *cpugate.Work) (any, error) {
		out := api.KVHistory{Revisions: []api.KVRevision{}, Since: history.Usage().Start, Excluded: history.Excludes(keys)}
		pace := pacer{work: work}
		out.Gaps = describeGaps(history, history.Missing(keys))
		var last revisionPosition
		for one := range history.Revisions(keys, pace.step) {
			position := revisionPosition{one.Time.UnixMicro(), one.Seq}
			foreign := selection.Accessor != "" && one.Author.Accessor != selection.Accessor
			if !position.follows(after) || foreign || selection.Deletions && !one.Action.Deletes() {
				continue
			}
			if !page.takes(one.Keys.Key, one.Before, one.After) {
				out.Next = last.String()
				break
			}
			revision := revisionOf(&one)
			revision.Description = e.guard.HideSecrets(revision.Description)
			if query.Has("lines") {
				revision.Lines = pace.lines(revision.Before, revision.After)
			}
			out.Revisions, last = append(out.Revisions, revision), position
		}
		out.CanUndo = true
		if query.Has("latest-deletion") {
			out.LatestDeletion = latestDeletion(history, keys, p.Partition, pace.step)
		}
		if selection.Limit > 0 {
			out.Runs, out.MoreRuns = history.Runs(selection, pace.step)
		}
		for i := range out.Runs {
			e.completeRun(&out.Runs[i], p.Partition)
		}
		return out, cmp.Or(pace.err, work.Spend(page.bytes))
	})
}

// parseSelection returns which changes a request selects. Its Limit is 0 unless the request asks for runs.
func (e *Endpoints) parseSelection(r *http.Request, p *request.Params, keys kv.KeySpan) (q kv.RunQuery, err error) {
	query := r.URL.Query()
	q = kv.RunQuery{Keys: keys, Accessor: query.Get("accessor"), Deletions: query.Has("deletions")}
	if !query.Has("runs") {
		return q, nil
	}
	q.Limit, err = strconv.Atoi(query.Get("runs"))
	if err != nil || q.Limit < 1 || q.Limit > api.MaxPageLimit {
		return q, request.BadRequest("?runs must be a number from 1 to %d", api.MaxPageLimit)
	}
	q.Scope, err = e.guard.ScopeOfRuns(r.Context(), keys, p.Consistency())
	return q, err
}

// getAt responds with one key as it was at a time.
func (e *Endpoints) getAt(w http.ResponseWriter, r *http.Request, p *request.Params, keys kv.KeySpan) error {
	if keys.Prefix {
		return request.BadRequest("?at reads one key: to compare a prefix with an earlier time, use GET /v1/kv-restore")
	}
	when, err := parsePastTime(r)
	if err != nil {
		return err
	}
	history, err := e.history(w, r, p, keys)
	if err != nil {
		return err
	}
	if err := when.checkPast(history); err != nil {
		return err
	}
	return request.WriteValue(w, r, p, func(work *cpugate.Work) (any, error) {
		pace := pacer{work: work}
		if err := e.checkClocks(when, history, keys, pace.step); err != nil {
			return nil, cmp.Or(pace.err, err)
		}
		at := when.at
		version, covered := history.VersionAt(keys.Key, at, pace.step)
		if !covered {
			refusal := gapError(history, kv.RestorePoint{Keys: keys, At: at}, pace.step)
			return nil, cmp.Or(pace.err, refusal)
		}
		return api.KVPast{At: at, Version: versionOf(version)}, pace.err
	})
}

func spanOf(p *request.Params) (kv.KeySpan, error) {
	if p.Rest == "" && !p.Recurse {
		return kv.KeySpan{}, errMissingKey
	}
	return kv.KeySpan{Key: p.Rest, Prefix: p.Recurse}, nil
}

// history returns an enabled history, and sets the headers of a read.
func (e *Endpoints) history(w http.ResponseWriter, r *http.Request, p *request.Params, keys kv.KeySpan) (kv.History, error) {
	history, m, err := e.guard.History(r.Context(), p.Partition, keys, p.Consistency())
	if err != nil {
		return kv.History{}, err
	}
	if !history.Enabled() {
		return kv.History{}, errHistoryOff
	}
	writeHistoryMeta(w, m, p)
	return history, nil
}

func writeHistoryMeta(w http.ResponseWriter, m contract.Meta, p *request.Params) {
	request.WriteMeta(w.Header(), 0, m, p.Consistency())
	delete(w.Header(), "X-Consul-Index") // these reads cannot block
}

// A pacer makes a read of the history take turns.
type pacer struct {
	work *cpugate.Work
	err  error
}

// paced runs a read of the history outside a response.
func paced[T any](ctx context.Context, read func(kv.Pace) (T, error)) (T, error) {
	pace := pacer{work: cpugate.Begin(ctx)}
	defer pace.work.Done()
	out, err := read(pace.step)
	return out, cmp.Or(pace.err, err)
}

func (p *pacer) step() bool { return p.spend(historyStep) }

func (p *pacer) spend(effort int) bool {
	if p.err == nil {
		p.err = p.work.Spend(effort)
	}
	return p.err == nil
}

// A historyPage limits the elements of a response.
type historyPage struct{ left, bytes int }

func newHistoryPage(p *request.Params) (historyPage, error) {
	limit, err := pageLimit(p)
	return historyPage{left: cmp.Or(limit, defaultHistoryLimit)}, err
}

// takes reports whether an element fits. The first one always does.
func (p *historyPage) takes(key string, versions ...*kv.Version) bool {
	size := revisionBytes + len(key)
	for _, v := range versions {
		if v != nil {
			size += len(v.Value) * 4 / 3
		}
	}
	if p.left == 0 || p.bytes > 0 && p.bytes+size > maxPageBytes {
		p.left = 0
		return false
	}
	p.left--
	p.bytes += size
	return true
}

// A revisionPosition identifies a change. The zero value precedes the newest.
type revisionPosition struct {
	micros int64
	seq    uint32
}

func (p revisionPosition) String() string { return fmt.Sprintf("%d.%d", p.micros, p.seq) }

func parseRevisionPosition(text string) (p revisionPosition, _ error) {
	if text == "" {
		return p, nil
	}
	if _, err := fmt.Sscanf(text, "%d.%d", &p.micros, &p.seq); err != nil || p.String() != text {
		return p, request.BadRequest("?after=%.80s is not the Next of a page", text)
	}
	return p, nil
}

// follows reports whether p is listed after o.
func (p revisionPosition) follows(o revisionPosition) bool {
	return o == revisionPosition{} || p.micros < o.micros || p.micros == o.micros && p.seq < o.seq
}

func revisionOf(r *kv.Revision) api.KVRevision {
	address, _ := r.Author.Address.MarshalText() // it cannot fail, and is empty without an address
	return api.KVRevision{
		Key: r.Keys.Key, Action: actionNames[r.Action], Removed: r.Removed, Time: r.Time, UndoAt: r.Time.Add(-time.Microsecond), Index: r.Index,
		Accessor: r.Author.Accessor, Node: r.Author.Node, Before: versionOf(r.Before), After: versionOf(r.After),
		Description: r.Author.Description, Address: string(address),
	}
}

func versionOf(v *kv.Version) *api.KVVersion {
	if v == nil {
		return nil
	}
	out := &api.KVVersion{Flags: v.Flags, ModifyIndex: v.Modify, Locked: v.Locked}
	if len(v.Value) > 0 { // an empty value is null, as in /v1/kv
		out.Value = v.Value
	}
	return out
}
