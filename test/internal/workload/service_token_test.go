// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"fmt"
	"net/http"
	"path"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestUnpermittedServicesAreDeregistered(t *testing.T) {
	for name, tc := range map[string]struct {
		restored     bool
		catalog      http.HandlerFunc
		deregistered []string
		findings     int
	}{
		"absent from the catalog": {catalog: listing("valid"), deregistered: []string{"forbidden"}},
		"in the catalog":          {catalog: listing("forbidden"), deregistered: []string{"forbidden"}, findings: 2},
		"catalog unavailable":     {catalog: respond(500, "No cluster leader")},
		"after a restore":         {restored: true, catalog: listing("valid"), deregistered: []string{"forbidden", "valid"}},
	} {
		var deregistered records[string]
		e, findings := against(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodGet {
				tc.catalog(w, r)
			} else {
				deregistered.add(path.Base(r.URL.Path))
			}
		})
		w := newServiceTokens(e)
		w.forbidden.add(agentService{id: "forbidden", node: "a"})
		w.sent.add(agentService{id: "valid", node: "a"})
		e.workloads = []workload{w}
		e.mu.epochs = []*epoch{e}
		if tc.restored {
			e.interrupt()
		}
		e.DeregisterUnpermitted()
		if diff := cmp.Diff(tc.deregistered, deregistered.all()); diff != "" || len(findings.all()) != tc.findings {
			t.Errorf("%s: findings %v, deregistered services (-want +got):\n%s", name, findings.all(), diff)
		}
	}
}

// listing responds to a query of the catalog or of health with one instance.
func listing(id string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Consul-Index", "1")
		respond(200, fmt.Sprintf(`[{"ServiceID": %q, "Service": {"ID": %[1]q}}]`, id))(w, r)
	}
}
