// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package drill

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// A store that applies a write twice refuses its check-and-set the second time.
func TestPutMarksDuplicates(t *testing.T) {
	for _, duplicate := range []bool{false, true} {
		var marked atomic.Bool
		store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			query := r.URL.Query()
			marked.Store(query.Get("flags") == "1")
			_, _ = fmt.Fprint(w, !duplicate || !query.Has("cas"))
		}))
		t.Cleanup(store.Close)
		client, err := api.New(api.Config{Addresses: []string{store.URL}})
		if err != nil {
			t.Fatal(err)
		}
		s := &session{keys: newKeys(), clients: []*api.Client{client}}
		err = s.put(t.Context(), 0, 0)
		if err != nil || marked.Load() != duplicate {
			t.Errorf("duplicate = %t: marked = %t, error = %v", duplicate, marked.Load(), err)
		}
	}
}
