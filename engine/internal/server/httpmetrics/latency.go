// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package httpmetrics measures the requests of the HTTP API by kind: how long they take, and how many fail. The labels are
// fixed, so clients cannot create series.
package httpmetrics

import (
	"net/http"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/routeattr"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/routes"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// requestKind is the label of http.request. The set is fixed, so clients cannot create series.
type requestKind int

const (
	kvRead requestKind = iota
	kvWrite
	txnRequest
	sessionRequest
	catalogRequest
	blockingQuery
	streamRequest
	otherRequest
)

var kindNames = [...]string{
	kvRead: "kv_read", kvWrite: "kv_write", txnRequest: "txn", sessionRequest: "session", catalogRequest: "catalog",
	blockingQuery: "blocking", streamRequest: "stream", otherRequest: "other",
}

func kindOf(r *http.Request) requestKind {
	read, query := r.Method == http.MethodGet, r.URL.RawQuery
	has := func(name string) bool { return strings.HasPrefix(query, name[1:]) || strings.Contains(query, name) }
	switch traits := routes.Traits(r.URL.Path); {
	case read && (has("&index=") || has("&hash=") || has("&since=") && has("&wait=")):
		return blockingQuery
	case traits.Has(routeattr.KV) && read:
		return kvRead
	case traits.Has(routeattr.KV):
		return kvWrite
	case traits.Has(routeattr.Txn):
		return txnRequest
	case traits.Has(routeattr.Session):
		return sessionRequest
	case traits.Has(routeattr.Catalog):
		return catalogRequest
	case traits.Has(routeattr.Stream):
		return streamRequest
	}
	return otherRequest
}

// Timed measures how long next takes for each request, including the wait for admission.
func Timed(metrics *telemetry.Sink, next http.Handler) http.Handler {
	var series [len(kindNames)]*telemetry.Series
	for kind, name := range kindNames {
		series[kind] = metrics.Sample("http.request", telemetry.Label{Name: "kind", Value: name})
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		start, kind := time.Now(), kindOf(r)
		next.ServeHTTP(w, r)
		series[kind].AddDuration(time.Since(start))
	})
}
