// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package telemetry

import (
	"compress/gzip"
	"net/http"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/accept"
)

var compressors = sync.Pool{New: func() any {
	z, _ := gzip.NewWriterLevel(nil, gzip.BestSpeed) // the level is valid
	return z
}}

// compressed applies gzip to the responses of next. The library's own compression has a fixed level, which takes a third of a
// scrape's CPU time.
func compressed(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Add("Vary", "Accept-Encoding")
		if !accept.Gzip(r) {
			next.ServeHTTP(w, r)
			return
		}
		z, _ := compressors.Get().(*gzip.Writer)
		defer compressors.Put(z)
		z.Reset(w)
		w.Header().Set("Content-Encoding", "gzip")
		next.ServeHTTP(gzipWriter{w, z}, r)
		_ = z.Close() // fails only if the client has disconnected
		z.Reset(nil)
	})
}

type gzipWriter struct {
	http.ResponseWriter

	z *gzip.Writer
}

// WriteHeader implements http.ResponseWriter.
func (w gzipWriter) WriteHeader(status int) {
	w.Header().Set("Content-Encoding", "gzip") // the library removes it before an error
	w.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (w gzipWriter) Write(b []byte) (int, error) { return w.z.Write(b) }
