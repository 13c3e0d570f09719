// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package telemetry

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestFollowConsul(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New()
		expect := func(present bool, lines ...string) {
			t.Helper()
			w := httptest.NewRecorder()
			s.Prometheus().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
			for _, line := range lines {
				if strings.Contains(w.Body.String(), "\n"+line) != present {
					t.Errorf("%q is served: %t", line, !present)
				}
			}
		}
		s.Counter("raft.apply").Add(1)
		s.ConsulTimer("kvs.apply").Stop()
		expect(false, "consul_", "kvs_apply")

		s.FollowConsul()
		for ms := range 100 {
			s.Sample("kvs.apply").Add(float64(100 - ms))
		}
		expect(true, "raft_apply 1", "consul_raft_apply 1", "consul_runtime_alloc_bytes ", `consul_kvs_apply{quantile="0.5"} 50`, `consul_kvs_apply{quantile="0.99"} 99`)
		time.Sleep(2 * Interval) // virtual
		expect(true, `consul_kvs_apply{quantile="0.5"} NaN`, "consul_kvs_apply_count 100")
	})
}
