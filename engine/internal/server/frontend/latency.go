// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"net/http"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/profiling"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/telemetry"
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
	under := func(prefix string) bool { return strings.HasPrefix(r.URL.Path, prefix) }
	switch {
	case read && (has("&index=") || has("&hash=")):
		return blockingQuery
	case under("/v1/kv/") && read:
		return kvRead
	case under("/v1/kv/"):
		return kvWrite
	case under("/v1/txn"):
		return txnRequest
	case under("/v1/session/"):
		return sessionRequest
	case under("/v1/catalog/"), under("/v1/health/"), under("/v1/query"):
		return catalogRequest
	case under("/v1/snapshot"), under("/v1/agent/monitor"), under(profiling.Path):
		return streamRequest
	}
	return otherRequest
}

// timed measures how long next takes for each request, including the wait for admission.
func timed(metrics *telemetry.Sink, next http.Handler) http.Handler {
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
