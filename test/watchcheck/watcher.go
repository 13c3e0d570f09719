// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package watchcheck

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// A response has status 0 and the error as its body if the request has failed.
type response struct {
	status int
	index  uint64
	body   string
}

func (r response) same(other response) bool { return r.status == other.status && r.body == other.body }

func (r response) String() string {
	return fmt.Sprintf("%d at index %d: %.300s", r.status, r.index, r.body)
}

// valid reports whether the response is data, the absence of data, or a denial.
func (r response) valid() bool {
	return r.status == http.StatusForbidden || (r.index > 0 && (r.status == http.StatusOK || r.status == http.StatusNotFound))
}

func (n Node) send(ctx context.Context, token, method, path, body string) response {
	req, err := http.NewRequestWithContext(ctx, method, n.URL+path, strings.NewReader(body))
	if err != nil {
		return response{body: err.Error()}
	}
	req.Header.Set("X-Consul-Token", token)
	resp, err := n.Client.Do(req)
	if err != nil {
		return response{body: err.Error()}
	}
	defer resp.Body.Close()
	content, err := io.ReadAll(resp.Body)
	if err != nil {
		return response{body: err.Error()}
	}
	index, _ := strconv.ParseUint(resp.Header.Get("X-Consul-Index"), 10, 64) // 0 if it is absent
	return response{resp.StatusCode, index, string(content)}
}

// A watcher is one client that follows one path.
type watcher struct {
	node        Node
	role, token string
	route, path string
	rest        string // what follows the route, with its placeholders
	mode        string // the parameter of its consistency mode

	last     response // of the last read that did not block
	held     response // the same content, with the index that the client would pass
	late     bool     // it starts its query after the change
	received response // from the last blocking query
	early    bool     // that query returned before its wait time
}

func (w *watcher) String() string {
	return fmt.Sprintf("%s%s at %s with the %s token", w.path, w.mode, w.node.Name, w.role)
}

func (w *watcher) read(ctx context.Context, parameters string) response {
	return w.node.send(ctx, w.token, http.MethodGet, w.path+w.mode+parameters, "")
}

func (w *watcher) watch(ctx context.Context, wait time.Duration) {
	start := time.Now()
	w.received = w.read(ctx, fmt.Sprintf("&index=%d&wait=%v", w.held.index, wait))
	w.early = time.Since(start) < wait
}

// violation returns the rule that the last blocking query has broken, or "".
func (w *watcher) violation(applied change, now response, prompt bool) string {
	advanced := func(from, to response) bool {
		return to.index > from.index || (w.route == eventRoute && to.index != from.index)
	}
	// After a restore, nodes write what the snapshot lacks of their own entries.
	superseded := applied.name == restoreChange && w.received.index < now.index
	switch {
	case !now.valid() || !w.received.valid():
		return "a request has failed"
	case w.held.index == 0: // a denial has no index, so the query did not wait
		return ""
	case w.ofOneKey() && now.index == 0 && w.received.same(now): // permissions do not raise the index of one key
		return ""
	case prompt && !w.early && !now.same(w.held):
		return "the query has slept through a change"
	case prompt && !superseded && !w.received.same(w.held) && !w.received.same(now):
		return "the response is neither the old nor the new one"
	case w.received.index == 0 || now.index == 0:
		return ""
	case now.index != w.last.index && !advanced(w.last, now), w.received.index != w.held.index && !advanced(w.held, w.received):
		return "the index has decreased"
	case !now.same(w.last) && !advanced(w.last, now), !w.received.same(w.held) && !advanced(w.held, w.received):
		return "the response has changed, but not its index"
	case w.route == eventRoute && applied.name == settingChange: // it ends the wait, and a node compares no lists of events
	case w.early && w.received.same(w.held) && !w.mayHaveMissedKey():
		return "the query returned early with an unchanged response"
	}
	return ""
}

func (w *watcher) ofOneKey() bool { return w.route == "/v1/kv/" && strings.HasSuffix(w.path, "?") }

// mayHaveMissedKey reports whether a missing key may have been created and deleted between two queries. The second must then
// return, because the client may have tried to lock the key.
func (w *watcher) mayHaveMissedKey() bool {
	mayLag := w.mode == "&stale" && w.ofOneKey()
	return w.route == "/v1/kv/" && (w.late || mayLag) && w.held.status == http.StatusNotFound && w.received.index > w.held.index
}

// advance prepares the next step.
func (w *watcher) advance(now response) {
	w.last = now
	w.held = now
	if w.received.same(now) {
		w.held = w.received
	}
}
