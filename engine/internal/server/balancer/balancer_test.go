// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package balancer

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

func TestTracker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tracker Tracker
		ready := false
		check := func(want int) {
			t.Helper()
			w := httptest.NewRecorder()
			tracker.Handler(func() bool { return ready }).ServeHTTP(w, httptest.NewRequest(http.MethodGet, CheckPath, nil))
			if w.Code != want {
				t.Errorf("the check returns %d, want %d", w.Code, want)
			}
		}
		after := func(d time.Duration, want api.LoadBalancer) {
			t.Helper()
			time.Sleep(d)
			if diff := cmp.Diff(want, tracker.Status()); diff != "" {
				t.Error(diff)
			}
			if got := tracker.Problem() != nil; got != (want.State == api.BalancerDraining) {
				t.Errorf("in state %s, a problem is reported: %t", want.State, got)
			}
		}
		after(0, api.LoadBalancer{State: api.BalancerNotReady})
		ready = true
		tracker.Observe(ready)
		after(time.Second, api.LoadBalancer{State: api.BalancerReady, StateMS: 1000})
		check(http.StatusOK)
		after(time.Second, api.LoadBalancer{State: api.BalancerReady, StateMS: 2000, PassingMS: 1000, Checked: true})

		tracker.Drain(3 * time.Second)
		check(http.StatusServiceUnavailable)
		after(2*time.Second, api.LoadBalancer{State: api.BalancerDraining, StateMS: 2000, Checked: true})
		tracker.Drain(3 * time.Second) // extends it
		after(2*time.Second, api.LoadBalancer{State: api.BalancerDraining, StateMS: 4000, Checked: true})
		after(time.Second, api.LoadBalancer{State: api.BalancerReady, Checked: true}) // expired

		tracker.Drain(time.Hour)
		tracker.Drain(0)
		check(http.StatusOK)
		ready = false
		check(http.StatusServiceUnavailable)
		after(6*time.Minute, api.LoadBalancer{State: api.BalancerNotReady, StateMS: 360000})
	})
}
