// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// against returns an epoch whose only node is the handler, and its findings.
func against(t *testing.T, handler http.HandlerFunc) (*epoch, *records[string]) {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	findings := new(records[string])
	r := newRun(Config{
		Began: time.Now(), Token: "management", Count: func(string) {},
		Nodes: func() []Node { return []Node{{Name: "a", API: api.Config{Addresses: []string{server.URL}}}} },
		Fail:  func(format string, _ ...any) { findings.add(format) },
	})
	t.Cleanup(r.Close)
	return r.newEpoch(t.Context()), findings
}

func respond(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

func TestResponsesAreClassified(t *testing.T) {
	for name, tc := range map[string]struct {
		handler  http.HandlerFunc
		outcome  outcome
		findings int
	}{
		"success":                   {respond(200, "true"), acknowledged, 0},
		"no leader":                 {respond(500, "No cluster leader"), rejected, 0},
		"unknown outcome":           {respond(500, "the outcome of the write is unknown: No cluster leader"), unknown, 0},
		"connection closed":         {func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, unknown, 0},
		"empty success":             {respond(200, ""), unknown, 1},
		"format level":              {respond(409, "the format level is too low"), unknown, 1},
		"management token rejected": {respond(403, tokenNotFound.text), unknown, 1},
		"stopping":                  {respond(503, "the node is stopping: try another one"), unknown, 0},
		"unavailable for no reason": {respond(503, "EOF"), unknown, 1},
		"undocumented":              {respond(500, "EOF"), unknown, 1},
	} {
		e, findings := against(t, tc.handler)
		o := e.send("put", e.anyNode(), func(ctx context.Context, c *api.Client) error { return c.Put(ctx, "k", nil, api.Write{}) })
		if got := len(findings.all()); o.outcome != tc.outcome || got != tc.findings {
			t.Errorf("%s: %v with %d findings, want %v with %d", name, o, got, tc.outcome, tc.findings)
		}
	}
}

func TestAnonymousChecker(t *testing.T) {
	for name, tc := range map[string]struct {
		request  string // the only one that is not denied
		response http.HandlerFunc
		findings int
	}{
		"all denied": {"", nil, 0},
		"reads":      {"GET /v1/kv/secret", respond(404, ""), 2},
		"write":      {"PUT /v1/kv/secret", respond(200, "true"), 1},
		"bootstrap":  {"PUT /v1/acl/bootstrap", respond(200, "{}"), 1},
	} {
		e, findings := against(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method+" "+r.URL.Path == tc.request && r.Header.Get("X-Consul-Token") == "" {
				tc.response(w, r)
				return
			}
			respond(403, permissionDenied.text)(w, r)
		})
		e.prefix = ""
		anonymous{e}.probe(e.anyNode())
		e.Stop()
		if got := len(findings.all()); got != tc.findings {
			t.Errorf("%s: %d findings, want %d", name, got, tc.findings)
		}
	}
}
