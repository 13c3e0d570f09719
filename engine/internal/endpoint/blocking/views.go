// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package blocking

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/views"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

var (
	// backendStreaming is Consul's name for a response from a view.
	backendStreaming = []string{"streaming"}
	policyNames      = map[viewproto.Policy][]string{viewproto.PolicyAllow: {"allow"}, viewproto.PolicyDeny: {"deny"}}
)

// A ViewReader reads the views of a client node. The server that updates a view has authorized it.
type ViewReader struct {
	reader *Reader
	store  *views.Store
}

// Views returns the reader for a store.
func (rd *Reader) Views(store *views.Store) *ViewReader { return &ViewReader{rd, store} }

// viewWaiter only makes QueryOn parse the parameters. The store does the waiting.
type viewWaiter struct{ Waiter }

// Service is like Reader.Catalog, for the instances of the service in the path that the caller may read. It returns
// views.ErrNoView for a request that only a server can serve.
func (v *ViewReader) Service(w http.ResponseWriter, r *http.Request, p *request.Params) (*views.Content, error) {
	if p.Consistent || p.Near != "" || p.Partition != "default" {
		return nil, views.ErrNoView
	}
	if err := p.Filter.Parse(); err != nil {
		return nil, err
	}
	q, err := v.query(w, r, p, viewproto.Service)
	if err != nil {
		return nil, err
	}
	if p.Cached {
		var c contract.Consistency
		c, q.MaxAge = cachedRead(r)
		q.Mode = views.Leader
		if c == contract.Stale {
			q.Mode = views.Cached
		}
		q.StaleIfError = staleIfError(r)
	}
	if p.Cached || p.Stale {
		q.Existing = false
	}
	result, err := v.read(w, r, q)
	if err == nil && p.Cached {
		writeCacheMeta(w.Header(), result.Meta, result.Consistency)
	}
	return result.Content, err
}

// Keys is like Service, for the key or the prefix in the path. Only a blocking query creates a view, because applications
// read far more keys than they watch.
func (v *ViewReader) Keys(w http.ResponseWriter, r *http.Request, p *request.Params, kind viewproto.Kind) (*views.Content, error) {
	if p.Consistent || p.Partition != "default" {
		return nil, views.ErrNoView
	}
	q, err := v.query(w, r, p, kind)
	if err != nil {
		return nil, err
	}
	// A barrier takes the same round trip as a relayed read, and then also waits for a follower to apply the last write.
	if q.Existing && q.Mode == views.Leader {
		return nil, views.ErrNoView
	}
	result, err := v.read(w, r, q)
	return result.Content, err
}

// query returns the read of the topic in the path. Unless it blocks, it creates no view, which would cost more than it saves.
func (v *ViewReader) query(w http.ResponseWriter, r *http.Request, p *request.Params, kind viewproto.Kind) (*views.Query, error) {
	wait, err := v.reader.QueryOn(w, p, viewWaiter{}, kv.Query{})
	if err != nil {
		return nil, err
	}
	q := &views.Query{Topic: viewproto.NewTopic(kind, p.Rest), Secret: request.SecretOf(r), Stop: v.reader.node.Stopping, Existing: wait == nil}
	if wait != nil {
		q.After = wait.after
		q.Until = wait.until
	}
	if p.Stale {
		q.Mode = views.Stale
		q.MaxAge = max(p.MaxStale, 0)
	}
	return q, nil
}

// read reads a view, and sets the response headers.
func (v *ViewReader) read(w http.ResponseWriter, r *http.Request, q *views.Query) (views.Result, error) {
	result, err := v.store.Read(r.Context(), q)
	if err != nil {
		return views.Result{}, err
	}
	h := w.Header()
	request.WriteMeta(h, result.Meta.Index, result.Meta, result.Consistency)
	h["X-Consul-Query-Backend"] = backendStreaming
	if policy, ok := policyNames[result.Policy]; ok {
		h["X-Consul-Default-Acl-Policy"] = policy
	}
	if result.Hidden && q.Secret != "" {
		h["X-Consul-Results-Filtered-By-Acls"] = request.Yes
	}
	return result, nil
}

// staleIfError returns that directive of a request's Cache-Control header, or 0.
func staleIfError(r *http.Request) time.Duration {
	for directive := range strings.SplitSeq(strings.ToLower(r.Header.Get("Cache-Control")), ",") {
		if value, ok := strings.CutPrefix(strings.TrimSpace(directive), "stale-if-error="); ok {
			if seconds, err := strconv.ParseInt(value, 10, 32); err == nil && seconds > 0 {
				return time.Duration(seconds) * time.Second
			}
		}
	}
	return 0
}
