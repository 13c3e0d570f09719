// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpmetrics

import (
	"net/http"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/routeattr"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/routes"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// failureCodes are the values of the label code. Any other status from 500 is counted as 500, so the set is fixed.
var failureCodes = map[int]string{
	http.StatusInternalServerError: "500", http.StatusNotImplemented: "501", http.StatusServiceUnavailable: "503", http.StatusInsufficientStorage: "507",
}

// CountFailures counts the responses of next that have a status of 500 or above.
func CountFailures(metrics *telemetry.Sink, next http.Handler) http.Handler {
	var series [len(kindNames)]map[int]*telemetry.Series // all exist from the start, so that a rate includes the first failure
	for kind, name := range kindNames {
		series[kind] = map[int]*telemetry.Series{}
		for status, code := range failureCodes {
			series[kind][status] = metrics.Counter("http.requests.failed", telemetry.Label{Name: "kind", Value: name}, telemetry.Label{Name: "code", Value: code})
		}
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status := serveForStatus(next, w, r)
		if !isFailure(status, r) {
			return
		}
		if failureCodes[status] == "" {
			status = http.StatusInternalServerError
		}
		series[kindOf(r)][status].Add(1)
	})
}

// isFailure reports whether a status means that the node failed a client. A request that its client has abandoned ends with
// status 503 too.
func isFailure(status int, r *http.Request) bool {
	if status == http.StatusServiceUnavailable {
		return r.Context().Err() == nil && !routes.Traits(r.URL.Path).Has(routeattr.ReportsHealth)
	}
	return status >= http.StatusInternalServerError
}

// A statusWriter records the status of a response.
type statusWriter struct {
	http.ResponseWriter

	status int
}

// statusWriters are for the routes of the fast path, which allocates little else. Other requests cannot share them: a relay
// may read a snapshot after its handler has returned, and each read sets a deadline through the writer.
var statusWriters = sync.Pool{New: func() any { return new(statusWriter) }}

// serveForStatus calls next, and returns the status that it has set, or 0.
func serveForStatus(next http.Handler, w http.ResponseWriter, r *http.Request) int {
	if !routes.Traits(r.URL.Path).Has(routeattr.Fast) {
		own := &statusWriter{ResponseWriter: w}
		next.ServeHTTP(own, r)
		return own.status
	}
	recorder := statusWriters.Get().(*statusWriter) //nolint:forcetypeassert // the pool holds only this type
	recorder.ResponseWriter = w
	next.ServeHTTP(recorder, r)
	status := recorder.status
	*recorder = statusWriter{}
	statusWriters.Put(recorder)
	return status
}

// WriteHeader implements http.ResponseWriter.
func (w *statusWriter) WriteHeader(status int) {
	if w.status < http.StatusOK {
		w.status = status
	}
	w.ResponseWriter.WriteHeader(status)
}

// Unwrap is for http.ResponseController.
func (w *statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
