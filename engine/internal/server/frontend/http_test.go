// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// The Go client of 73de1d1 requests an upgrade to its own protocol. It falls back on any status but 101.
func TestHTTPServerOptions(t *testing.T) {
	for name, tc := range map[string]struct {
		cfg      Options
		standard bool
	}{
		"default":      {Options{}, false},
		"no fast path": {Options{DisableHTTPFastPath: true}, true},
	} {
		t.Run(name, func(t *testing.T) {
			var standard atomic.Bool
			s := withFastPath(&tc.cfg, &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				_, hijacks := w.(http.Hijacker)
				standard.Store(hijacks)
			})})
			ln, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			var served sync.WaitGroup
			served.Go(func() { _ = s.Serve(ln) })
			defer func() { _ = s.Close(); served.Wait() }()
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+ln.Addr().String()+"/v1/status/leader", nil)
			if err != nil {
				t.Fatal(err)
			}
			plain, err := new(http.Transport).RoundTrip(req)
			if err != nil {
				t.Fatal(err)
			}
			if _ = plain.Body.Close(); standard.Load() != tc.standard {
				t.Errorf("net/http served a short request: %t", standard.Load())
			}
			req = req.Clone(t.Context())
			req.Header = http.Header{"Connection": {"Upgrade, Holdfast-Lanes"}, "Upgrade": {"holdfast-lanes"}}
			resp, err := new(http.Transport).RoundTrip(req)
			if err != nil {
				t.Fatal(err)
			}
			_ = resp.Body.Close()
			if resp.StatusCode != http.StatusOK {
				t.Errorf("upgrade request: status %d, want %d", resp.StatusCode, http.StatusOK)
			}
		})
	}
}
