// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package endpoint_test

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// The hidden keys exceed what a transaction may read, so it succeeds only if it does not visit them.
func TestTransactionSkipsHiddenKeys(t *testing.T) {
	g := startGuarded(t, "deny")
	for i := range kv.MaxTxnAnswer/kv.MaxValueBytes + 1 {
		g.do("PUT /v1/kv/app/secret/"+strconv.Itoa(i), strings.Repeat("x", kv.MaxValueBytes))
	}
	g.do("PUT /v1/kv/app/z", "v")
	app := g.token("app", rules("key_prefix app/ write, key_prefix app/secret/ deny, node n write"))
	const tree = `{"KV": {"Verb": "get-tree", "Key": "app/"}}`
	g.expect("PUT /v1/txn", g.first, "["+tree+"]", http.StatusConflict, "")
	g.expect("PUT /v1/txn", "", "["+tree+"]", http.StatusOK, `"Results":[]`)
	for _, other := range []string{"", `, {"KV": {"Verb": "delete", "Key": "app/a"}}`, `, {"Node": {"Verb": "set", "Node": {"Node": "n"}}}`} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPut, "http://localhost/v1/txn?token="+app, strings.NewReader("["+tree+other+"]"))
		w := httptest.NewRecorder()
		g.ServeHTTP(w, r)
		if body := w.Body.String(); !strings.Contains(body, "app/z") || strings.Contains(body, "secret") || w.Header().Get("X-Consul-Results-Filtered-By-Acls") != "true" {
			t.Errorf("%s: %d %v %.200s", other, w.Code, w.Header(), body)
		}
	}
}
