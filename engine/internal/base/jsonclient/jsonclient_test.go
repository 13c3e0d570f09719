// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package jsonclient

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestRead(t *testing.T) {
	s := httptest.NewTestServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/token":
			_ = json.NewEncoder(w).Encode(r.Header.Get("X-Consul-Token"))
		case "/long":
			_ = json.NewEncoder(w).Encode(strings.Repeat("x", 1000))
		case "/truncated":
			w.Header().Set("Content-Length", "100")
			_, _ = io.WriteString(w, `"x"`)
		case "/moved":
			http.Redirect(w, r, "/token", http.StatusFound)
		default:
			http.Error(w, strings.Repeat("x", 2*maxReason), http.StatusServiceUnavailable)
		}
	}))
	c := Client{Transport: s.Client().Transport, Header: http.Header{"X-Consul-Token": {"secret"}}, MaxBytes: 1000}

	var got string
	if err := c.Read(t.Context(), s.URL+"/token", &got); err != nil || got != "secret" {
		t.Errorf("got %q, %v, want the token", got, err)
	}
	if err := c.Read(t.Context(), s.URL+"/long", &got); !errors.As(err, new(*json.SyntaxError)) {
		t.Errorf("a document above the limit: %v", err)
	}
	if err := c.Read(t.Context(), s.URL+"/truncated", nil); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("a truncated response: %v", err)
	}
	for path, want := range map[string]int{"/moved": http.StatusFound, "/failing": http.StatusServiceUnavailable} {
		err := c.Read(t.Context(), s.URL+path, &got)
		if e, ok := errors.AsType[*StatusError](err); !ok || e.Status != want || len(e.Reason) > maxReason {
			t.Errorf("%s: %v, want status %d and a short reason", path, err, want)
		}
	}
}
