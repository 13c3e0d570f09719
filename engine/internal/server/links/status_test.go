// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package links

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
)

func TestBoard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var samples atomic.Int32
		var delay atomic.Int64
		b := &board{sample: func() relay.Status {
			samples.Add(1)
			time.Sleep(time.Duration(delay.Swap(0)))
			return relay.Status{Ready: true}
		}}
		expect := func(after time.Duration, want string) {
			t.Helper()
			synctest.Sleep(after)
			if got, _ := b.read(); got != want+"\n" {
				t.Errorf("the status is %q, want %s", got, want)
			}
		}
		_, leaveFirst := b.join()
		_, leaveSecond := b.join()
		expect(10*sampleInterval, `{"ready":true}`)
		if n := samples.Load(); n != 11 {
			t.Errorf("two readers caused %d samples in ten intervals", n)
		}
		leaveFirst()
		delay.Store(int64(time.Minute))
		expect(sampleInterval+sampleTimeout, `{}`)
		expect(time.Minute, `{"ready":true}`)
		leaveSecond()
		samples.Store(0)
		time.Sleep(time.Minute)
		if n := samples.Load(); n != 0 {
			t.Errorf("%d samples without a reader", n)
		}
	})
}

func TestRefusedStatusStreams(t *testing.T) {
	for _, tc := range []struct {
		method     string
		length     int64
		open, want int
	}{
		{http.MethodPost, 0, 0, http.StatusBadRequest},
		{http.MethodGet, 1, 0, http.StatusBadRequest},
		{http.MethodGet, -1, maxStreams - 1, http.StatusBadRequest},
		{http.MethodGet, 0, maxStreams, http.StatusTooManyRequests},
	} {
		kind := streamKind{path: relay.StatusPath}
		h := &handler{node: &wiring.Config{}}
		h.mu.streams = map[streamKind]int{kind: tc.open}
		ctx := admission.WithConn(t.Context(), new(admission.Conn))
		r := httptest.NewRequestWithContext(ctx, tc.method, relay.StatusPath, http.NoBody)
		r.ProtoMajor = 2
		r.ContentLength = tc.length
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		if open := h.count(kind, 0); w.Code != tc.want || open != tc.open {
			t.Errorf("%+v: status %d, and %d streams remain", tc, w.Code, open)
		}
	}
}
