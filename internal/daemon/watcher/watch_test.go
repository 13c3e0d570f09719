// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package watcher

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile/hcltext"
)

func parse(text string) (Watch, error) {
	block, err := hcltext.Map([]byte(text))
	if err != nil {
		return Watch{}, err
	}
	return Parse(block)
}

func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		`type = "service" service = "web" tag = "a" passingonly = true args = ["x"]`: "",
		`{"type": "keyprefix", "prefix": "", "handler": "cat"}`:                      "",
		`type = "keyprefix" handler = "cat"`:                                         "requires prefix",
		`type = "connect_roots" handler = "cat"`:                                     "is not one of",
		`type = "nodes" key = "k" handler = "cat"`:                                   "key does not apply",
		`type = "nodes" handlr = "cat"`:                                              "unknown key handlr",
		`type = "nodes"`:                                                             "exactly one of args and handler",
		`type = "nodes" handler = "cat" args = ["cat"]`:                              "exactly one of args and handler",
		`type = "checks" state = "bad" handler = "cat"`:                              `state "bad"`,
		`type = "nodes" handler_type = "http" http_handler_config { path = "x" }`:    "not an HTTP or HTTPS URL",
		`type = "nodes" handler_type = "http" http_handler_config { timeout = 5 }`:   "timeout has an invalid value",
	} {
		if _, err := parse(text); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(`type = "nodes" handler_type = "http" http_handler_config { path = "http://h" header { a = ["b"] } timeout = "1s" }`)
	f.Fuzz(func(t *testing.T, text string) {
		if w, err := parse(text); err == nil && len(w.Args) == 0 && w.Shell == "" && w.HTTP.URL == "" {
			t.Errorf("a watch without a handler: %+v", w)
		}
	})
}

func TestHandlers(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.URL.Path == "/broken" {
			w.WriteHeader(http.StatusBadGateway)
		}
		_, _ = io.WriteString(w, strings.Join([]string{r.Method, r.Header.Get("X-Consul-Index"), r.Header.Get("X-Team"), string(body)}, " "))
	}))
	defer server.Close()
	const viaHTTP = `handler_type = "http" http_handler_config `
	for _, tc := range []struct {
		handler, output string
		fails           bool
	}{
		{`handler = "echo $CONSUL_INDEX; cat"`, "7\n[]", false},
		{`args = ["sh", "-c", "head -c 9000 /dev/zero; exit 3"]`, strings.Repeat("\x00", maxOutput), true},
		{viaHTTP + `{ path = "` + server.URL + `" method = "PUT" header { x-team = ["db"] } }`, "PUT 7 db []", false},
		{viaHTTP + `{ path = "` + server.URL + `/broken" }`, "POST 7  []", true},
	} {
		w, err := parse(`type = "nodes" ` + tc.handler)
		if err != nil {
			t.Fatal(err)
		}
		if output, err := w.handle(t.Context(), Change{JSON: []byte("[]"), Index: 7}); output != tc.output || (err != nil) != tc.fails {
			t.Errorf("%s: %.40q, %v", tc.handler, output, err)
		}
	}
}
