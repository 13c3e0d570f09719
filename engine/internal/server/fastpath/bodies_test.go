// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fastpath

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
)

const get = "GET /brief HTTP/1.1\r\nHost: a\r\n\r\n"

// A 204 response has no body, which would corrupt the next response. A large body that is written in one call is not
// copied.
func TestBodies(t *testing.T) {
	long := bytes.Repeat([]byte("x"), 2*longBytes)
	synctest.Test(t, func(t *testing.T) {
		_, ln := start(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.RawQuery == "none" {
				w.WriteHeader(http.StatusNoContent)
				if _, err := io.WriteString(w, "nothing"); !errors.Is(err, http.ErrBodyNotAllowed) {
					t.Error(err)
				}
				return
			}
			w.Header()["Content-Length"] = []string{strconv.Itoa(len(long))}
			_, _ = w.Write(long)
			if w.(*responseWriter).out != nil { //nolint:forcetypeassert // the request takes the fast path
				t.Error("a long body was copied")
			}
			if _, err := w.Write(long[:1]); !errors.Is(err, http.ErrContentLength) {
				t.Error(err)
			}
		}))
		c := ln.dial()
		for range 2 {
			c.send(t, strings.Replace(get, "brief", "brief?none", 1))
			if got := c.answer(t); got != "204 No Content false\n" {
				t.Fatal(got)
			}
			c.send(t, get)
			if got := c.answer(t); !strings.HasSuffix(got, string(long)) || len(got) > len(long)+100 {
				t.Fatalf("%d bytes", len(got))
			}
		}
	})
}

// Headers are sent in the same order as with net/http.
func TestHeads(t *testing.T) {
	h := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header()["X-Index"], w.Header()["Content-Type"], w.Header()["Date"] = []string{"1"}, []string{"text/plain"}, []string{"today"}
		if r.URL.RawQuery == "long" {
			w.Header()["Content-Length"] = []string{"5"}
		}
		_, _ = io.WriteString(w, "value")
	})
	synctest.Test(t, func(t *testing.T) {
		_, ln := start(t, h)
		for _, query := range []string{"", "?long"} {
			var heads []string
			for _, path := range []string{"/brief", "/other"} { // net/http serves /other
				c := ln.dial()
				c.send(t, "GET "+path+query+" HTTP/1.1\r\nHost: a\r\n\r\n")
				head := ""
				for !strings.HasSuffix(head, "\r\n\r\n") {
					line, err := c.r.ReadString('\n')
					if err != nil {
						t.Fatal(err)
					}
					head += line
				}
				heads = append(heads, head)
			}
			if heads[0] != heads[1] {
				t.Errorf("%q\nnet/http responds with\n%q", heads[0], heads[1])
			}
		}
	})
}
