// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"context"
	"net/http"
	"sync/atomic"

	"github.com/google/uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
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

func originOf(ctx context.Context) *Origin {
	o, _ := ctx.Value(originKey{}).(*Origin)
	return o
}

// WriteNumber returns the ID that the forwarding node assigned to the request's write. Only the first call returns it,
// because further writes of the request must not be deduplicated against the first.
func WriteNumber(ctx context.Context) (kv.ID, bool) {
	o := originOf(ctx)
	if o == nil || o.Write == (kv.ID{}) || o.used.Swap(true) {
		return kv.ID{}, false
	}
	return o.Write, true
}

// newID returns the ID for an object that the request creates. A forwarded request gets the same ID on every attempt.
func newID(ctx context.Context) string {
	if o := originOf(ctx); o != nil && o.Write != (kv.ID{}) {
		var name []byte
		for _, n := range []uint64{o.Write.Origin, o.Write.Seq} {
			for shift := range 8 {
				name = append(name, byte(n>>(8*shift)))
			}
		}
		return uuid.NewSHA1(uuid.NameSpaceOID, name).String()
	}
	return uuid.NewString()
}

// originNode returns the name of the node that received the request from its client: this node or the forwarding one.
func (h *handler) originNode(r *http.Request) string {
	if o := originOf(r.Context()); o != nil {
		return o.Node
	}
	return h.backend.Stores().Node
}
