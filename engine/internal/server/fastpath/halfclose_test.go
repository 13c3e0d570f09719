// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fastpath

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// The test fails if watchClient returns every EOF at once, or hides one for good.
func TestHalfClose(t *testing.T) {
	const get, put = "GET / HTTP/1.1\r\nHost: h\r\n\r\n", "PUT / HTTP/1.1\r\nHost: h\r\nContent-Length: 2\r\n\r\nab"
	for _, tc := range []struct {
		request     string
		after, work time.Duration // when the server reads EOF, and when the handler would complete
		canceled    bool
	}{
		{get, 0, halfCloseGrace - time.Millisecond, false},
		{put, halfCloseTime / 2, halfCloseGrace, false},
		{get, 2 * halfCloseTime, 3 * halfCloseTime, true},
		{get, 0, halfCloseGrace + time.Millisecond, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			canceled := make(chan bool, 1)
			s := New(&http.Server{ReadHeaderTimeout: testTimeout, Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body) // net/http watches the client only after the body
				select {
				case <-r.Context().Done():
				case <-time.After(tc.work):
				}
				canceled <- r.Context().Err() != nil
			})}, nil)
			ln := newPipes()
			go func() { _ = s.Serve(ln) }() // until Close
			defer s.Close()
			c := ln.dial()
			c.send(t, tc.request)
			time.Sleep(tc.after)
			_ = c.Close()
			if got := <-canceled; got != tc.canceled {
				t.Errorf("%q, with EOF after %v and work for %v: canceled is %v", tc.request, tc.after, tc.work, got)
			}
		})
	}
}

// The earlier requests end just as the watcher starts, whose read must still be interrupted. The last one outlasts every read deadline.
func TestLateDisconnectCancelsRead(t *testing.T) {
	for _, earlier := range []int{0, 100} {
		synctest.Test(t, func(t *testing.T) {
			canceled := make(chan bool, 1)
			s, ln := start(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/brief/earlier" {
					time.Sleep(halfCloseGrace)
					return
				}
				select {
				case <-r.Context().Done():
				case <-time.After(time.Hour):
				}
				canceled <- r.Context().Err() != nil
			}))
			s.CancelsReads = true // no connection exists yet
			c := ln.dial()
			for range earlier {
				c.send(t, "GET /brief/earlier HTTP/1.1\r\nHost: a\r\n\r\n")
				if got := c.answer(t); !strings.HasPrefix(got, "200 OK false") {
					t.Fatal(got)
				}
			}
			c.send(t, "GET /brief HTTP/1.1\r\nHost: a\r\n\r\n")
			time.Sleep(time.Hour / 2)
			_ = c.Close()
			if !<-canceled {
				t.Errorf("after %d earlier requests, the request continues without its client", earlier)
			}
		})
	}
}
