// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

func TestLimitedRestoresAreNotSentToOlderServers(t *testing.T) {
	for level, sends := range map[string]bool{
		`{"level": 5, "known": 5}`:   false,
		`{"level": 16, "known": 16}`: false,
		`{"level": 16, "known": 0}`:  false,
		`{"level": 16, "known": 17}`: true,
		`{"level": 17, "known": 0}`:  true,
	} {
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPut && !sends {
				t.Errorf("%s: %s was sent", level, r.URL)
			}
			fmt.Fprint(w, level)
		}))
		t.Cleanup(srv.Close)
		c := client(t, srv.Listener.Addr().String())
		if err := c.RestoreSnapshot(t.Context(), strings.NewReader("x"), 1, api.Restore{KeepACLs: true}); (err == nil) != sends {
			t.Errorf("%s: restoring a snapshot: %v", level, err)
		}
		if _, err := c.RestoreKeys(t.Context(), api.KVRestorePoint{ExceptKeys: []string{"k"}}, 1); (err == nil) != sends {
			t.Errorf("%s: restoring keys: %v", level, err)
		}
	}
}
