// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvhttp

import (
	"context"
	"net/http"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/views"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/keylist"
)

// FromView serves a read of /v1/kv/<key> at a client node. It returns views.ErrNoView for a request that only a server can
// serve: pages and changes depend on the server's history, and a redirect on other keys.
func (e *Endpoints) FromView(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	_, redirects := redirectTarget(r, p.Rest, p)
	switch {
	case redirects, p.Limit != "", p.After != "", p.HasSince:
		return views.ErrNoView
	case p.Keys:
		return e.listFromView(w, r, p, viewproto.Names, kv.Query{Kind: kv.QueryKeys, Key: p.Rest, Separator: p.Separator})
	case p.Recurse:
		return e.listFromView(w, r, p, viewproto.Prefix, kv.Query{Kind: kv.QueryList, Key: p.Rest})
	case p.Rest == "":
		return errMissingKey
	}
	content, err := e.views.Keys(w, r, p, viewproto.Key)
	if err != nil {
		return err
	}
	var entry *kv.Entry
	if item := content.Keys.Items.Get(p.Rest); item != nil {
		entry = &item.Entry
	}
	writeKey(w, entry, p)
	return nil
}

func (e *Endpoints) listFromView(w http.ResponseWriter, r *http.Request, p *request.Params, kind viewproto.Kind, of kv.Query) error {
	q, err := parseListQuery(of, p)
	if err != nil {
		return err
	}
	content, err := e.views.Keys(w, r, p, kind)
	if err != nil {
		return err
	}
	if content.Keys.Items.Len() == 0 && emptyIsNotFound(of) {
		w.WriteHeader(http.StatusNotFound)
		return nil
	}
	body, err := viewBody(r, p, &q, content)
	if err != nil {
		return err
	}
	return request.WriteBody(w, r, body)
}

func viewBody(r *http.Request, p *request.Params, q *listQuery, content *views.Content) (*memo.Body, error) {
	work := cpugate.Begin(r.Context())
	defer work.Done()
	awaitTurn := func() error { return work.Spend(content.Keys.Bytes) }
	return content.Body(memo.Key(q.key(p.Partition), strconv.FormatBool(p.Pretty)), awaitTurn, func() (*memo.Body, error) {
		// The content is locked, so the work must not yield its turn.
		return request.Format(cpugate.Begin(context.Background()), p, memo.NewBody(q.encodeView(content.Keys)))
	})
}

// encodeView returns the JSON array for a whole list, from which the server has removed the unreadable keys.
func (q *listQuery) encodeView(list *viewproto.KeyList) []byte {
	b := []byte{'['}
	listing := keylist.Listing{Prefix: q.Key, Separator: q.Separator}
	for key, item := range list.Items.All() {
		name, outcome := listing.Add(key)
		if outcome != keylist.Listed || (q.locked && item.Session == "") {
			continue
		}
		if len(b) > 1 {
			b = append(b, ',')
		}
		if q.Kind == kv.QueryKeys {
			b = appendJSONString(b, name)
		} else {
			b = appendEntry(b, &item.Entry)
		}
	}
	return append(b, ']')
}
