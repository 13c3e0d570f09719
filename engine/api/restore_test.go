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

func TestKeepACLsIsNotSentToOlderServers(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			t.Error("the snapshot was sent")
		}
		fmt.Fprint(w, `{"level": 5, "known": 5}`)
	}))
	defer srv.Close()
	err := client(t, srv.Listener.Addr().String()).RestoreSnapshot(t.Context(), strings.NewReader("x"), 1, api.Restore{KeepACLs: true})
	if err == nil || !strings.Contains(err.Error(), "needs level 6") {
		t.Errorf("got %v", err)
	}
}
