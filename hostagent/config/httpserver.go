// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

// HTTPServer selects how the HTTP API handles connections. The zero value is the default.
type HTTPServer struct {
	// DisableFastPath has net/http serve every request.
	DisableFastPath bool
	// Multiplexing lets Go clients send concurrent requests over one connection.
	Multiplexing bool
}

func (f *File) httpServer() (HTTPServer, error) {
	p := f.Performance
	s := HTTPServer{DisableFastPath: p.HTTPFastPath != nil && !*p.HTTPFastPath, Multiplexing: p.HTTPMultiplexing}
	if s.DisableFastPath && s.Multiplexing {
		return HTTPServer{}, refuse("performance.http_multiplexing", "true", "not available with http_fast_path = false", "Remove one of the two settings.")
	}
	return s, nil
}
