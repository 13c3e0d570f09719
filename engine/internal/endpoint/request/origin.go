// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package request

import (
	"context"
	"encoding/binary"
	"net/http"
	"strings"
	"sync/atomic"
	"uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/uuids"
)

// An Origin identifies the node that forwarded a request.
type Origin struct {
	Node string
	// Own is true if the node sent the request for itself rather than for a client.
	Own bool
	// Write is the ID that the node assigned to the request's write, or zero. The node resends the request if it gets
	// no response, and the cluster applies each ID only once.
	Write kv.ID

	used atomic.Bool
}

type originKey struct{}

// From returns r marked as forwarded by o.
func From(r *http.Request, o *Origin) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), originKey{}, o))
}

// OriginOf returns the node that forwarded a request, or nil if it came directly from a client.
func OriginOf(ctx context.Context) *Origin {
	o, _ := ctx.Value(originKey{}).(*Origin)
	return o
}

// WriteNumber returns the ID that the forwarding node assigned to the request's write. Only the first call returns it,
// because further writes of the request must not be deduplicated against the first.
func WriteNumber(ctx context.Context) (kv.ID, bool) {
	o := OriginOf(ctx)
	if o == nil || o.Write == (kv.ID{}) || o.used.Swap(true) {
		return kv.ID{}, false
	}
	return o.Write, true
}

// NewID returns the ID for an object that the request creates. A forwarded request gets the same ID on every attempt.
func NewID(ctx context.Context) string {
	if o := OriginOf(ctx); o != nil && o.Write != (kv.ID{}) {
		name := binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, o.Write.Origin), o.Write.Seq)
		return uuids.Derive(uuids.OID, name).String()
	}
	return uuid.NewV4().String()
}

// SecretOf returns the token of a request.
func SecretOf(r *http.Request) string {
	if strings.Contains(r.URL.RawQuery, "token=") {
		if t := r.URL.Query().Get("token"); t != "" {
			return t
		}
	}
	if t := r.Header.Get("X-Consul-Token"); t != "" {
		return t
	}
	if scheme, t, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		return strings.TrimSpace(t)
	}
	return ""
}
