// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package compress applies gzip to large JSON responses.
package compress

import (
	"context"
	"math"
	"net/http"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
)

// MinBytes is the size up to which a response is sent uncompressed.
const MinBytes = 2048

// A Writer decides at the first write whether to compress a response. The caller must call Close.
type Writer struct {
	http.ResponseWriter
	ctx     context.Context // the request's
	started bool
	z       *memo.GzipStream // nil unless the response is compressed
	failed  bool
}

// NewWriter returns the Writer for the response to a request.
func NewWriter(w http.ResponseWriter, r *http.Request) *Writer {
	return &Writer{ResponseWriter: w, ctx: r.Context()}
}

// WriteHeader implements http.ResponseWriter.
func (w *Writer) WriteHeader(status int) {
	w.start(status, 0)
	w.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (w *Writer) Write(b []byte) (int, error) {
	w.start(http.StatusOK, len(b))
	if w.z == nil {
		return w.ResponseWriter.Write(b)
	}
	if err := admission.Require(w.ResponseWriter, len(b)); err != nil {
		return 0, err
	}
	admission.EndSend(w.ResponseWriter) // the compression takes its own turns
	compressed, err := w.z.Next(w.ctx, b)
	if err == nil {
		_, err = w.ResponseWriter.Write(compressed)
	}
	if err != nil {
		w.failed = true
		return 0, err
	}
	return len(b), nil
}

// start decides whether to compress. size is the length of the first write, or 0 if only the headers are known.
func (w *Writer) start(status, size int) {
	if w.started {
		return
	}
	w.started = true
	h := w.Header()
	length, err := strconv.Atoi(h.Get("Content-Length"))
	large := err == nil && length > MinBytes || err != nil && (size == 0 || size > MinBytes)
	if !large || status != http.StatusOK || h.Get("Content-Type") != "application/json" || h.Get("Content-Encoding") != "" {
		return
	}
	if err != nil {
		length = math.MaxInt
	}
	if cpugate.Crowded(w.ctx, length) { // the response would hold its memory while it waits
		return
	}
	h.Del("Content-Length")
	h.Set("Content-Encoding", "gzip")
	h.Add("Vary", "Accept-Encoding")
	w.z = &memo.GzipStream{}
}

// FlushError is for http.ResponseController.
func (w *Writer) FlushError() error {
	w.started = true
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Unwrap is for http.ResponseController.
func (w *Writer) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Close completes the response.
func (w *Writer) Close() {
	if w.z != nil && !w.failed { // without the trailer, the client notices that a part is missing
		_, _ = w.ResponseWriter.Write(w.z.End()) // fails only if the client has disconnected
	}
	w.z = nil
}
