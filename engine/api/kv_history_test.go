// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// A server of 0.4.0 ignores ?at and ?outcome. Its responses must not read as a missing key or an empty purge.
func TestHistoryOfAnOlderServer(t *testing.T) {
	responses := map[string]string{http.MethodGet: `{"Revisions": []}`, http.MethodDelete: "true"}
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprintln(w, responses[r.Method]) }))
	defer srv.Close()
	c, key := client(t, srv.Listener.Addr().String()), api.KVKeys{Key: "k"}
	if past, err := c.GetAt(t.Context(), api.KVRestorePoint{KVKeys: key}); err == nil {
		t.Errorf("the key was %+v", past)
	}
	if purged, err := c.PurgeKVHistoryWithOutcome(t.Context(), key); err != nil || purged.Changes != -1 {
		t.Errorf("the purge: %+v, %v", purged, err)
	}
}
