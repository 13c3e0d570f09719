// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/lanes"
)

// Released Go clients always request multiplexing. They fall back on any status but 101.
func TestHTTPServerOptions(t *testing.T) {
	for name, tc := range map[string]struct {
		cfg      Options
		standard bool
		upgrade  int
	}{
		"default":      {Options{}, false, http.StatusOK},
		"multiplexing": {Options{Multiplexing: true}, false, http.StatusSwitchingProtocols},
		"no fast path": {Options{DisableFastPath: true}, true, http.StatusOK},
	} {
		t.Run(name, func(t *testing.T) {
			s := withFastPath(&tc.cfg, &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})})
			if _, standard := s.(*http.Server); standard != tc.standard {
				t.Errorf("server is a %T", s)
			}
			ln, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			served := make(chan error)
			go func() { served <- s.Serve(ln) }()
			defer func() { _ = s.Close(); <-served }()
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+ln.Addr().String()+"/v1/status/leader", nil)
			if err != nil {
				t.Fatal(err)
			}
			req.Header = http.Header{"Connection": {lanes.Connection}, "Upgrade": {lanes.Protocol}}
			resp, err := new(http.Transport).RoundTrip(req)
			if err != nil {
				t.Fatal(err)
			}
			_ = resp.Body.Close()
			if resp.StatusCode != tc.upgrade {
				t.Errorf("upgrade request: status %d, want %d", resp.StatusCode, tc.upgrade)
			}
		})
	}
}
