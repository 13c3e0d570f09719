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

// A relayed read may wait for seconds. Only a disconnect ends it, and watching for one loses no byte of the next request.
func TestSlowReadIsCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const request = "GET /brief HTTP/1.1\r\nHost: a\r\n\r\n"
		canceled := make(chan struct{}, 1)
		s, ln := start(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			select {
			case <-r.Context().Done():
				canceled <- struct{}{}
			case <-time.After(4 * halfCloseGrace):
			}
		}))
		s.CancelsReads = true // no connection exists yet
		c := ln.dial()
		for _, parts := range [][]string{{request}, {request, request[:5]}, {request[5:]}} {
			for _, part := range parts {
				c.send(t, part)
			}
			if got := c.answer(t); !strings.HasPrefix(got, "200 OK false") || len(canceled) > 0 {
				t.Fatalf("after %q: %s", parts, got)
			}
		}
		c.send(t, request)
		_ = c.Close()
		time.Sleep(2 * halfCloseGrace)
		if len(canceled) == 0 {
			t.Error("the request continues without its client")
		}
	})
}

// A client node relays a large response in pieces, which must not accumulate in its memory.
func TestFlushedResponseIsStreamed(t *testing.T) {
	for length, complete := range map[string]bool{"": true, "16": true, "17": false} {
		synctest.Test(t, func(t *testing.T) {
			_, ln := start(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				if length != "" {
					w.Header().Set("Content-Length", length)
				}
				_, _ = io.WriteString(w, "first ")
				_ = http.NewResponseController(w).Flush()
				_, _ = w.Write(nil)
				_, _ = w.Write([]byte("second"))
				time.Sleep(time.Second)
				_, _ = io.WriteString(w, " end")
			}))
			c := ln.dial()
			defer c.Close()
			for range 2 {
				c.send(t, "GET /brief HTTP/1.1\r\nHost: a\r\n\r\n")
				sent := time.Now()
				resp, err := http.ReadResponse(c.r, nil)
				if err != nil {
					t.Fatal(err)
				}
				var body strings.Builder
				if _, err := io.CopyN(&body, resp.Body, int64(len("first second"))); err != nil || time.Since(sent) > 0 {
					t.Errorf("length %q: the start arrived after %v: %v", length, time.Since(sent), err)
				}
				_, err = io.Copy(&body, resp.Body)
				if body.String() != "first second end" || (err == nil) != complete {
					t.Errorf("length %q: %q: %v", length, body.String(), err)
				}
				if !complete {
					return
				}
			}
		})
	}
}
