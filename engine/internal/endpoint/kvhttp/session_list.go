// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvhttp

import (
	"context"
	"encoding/json"
	"net/http"
	"sync/atomic"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/sorted"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/lists"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// A list of sessions is built in two steps, each once per version of the sessions, and each from its own previous version:
//
//	step       depends on                  cost after a change
//	elements   the node in the path        a comparison for each session
//	response   the rules for sessions      decoding and encoding of the changed sessions that they allow

const (
	// sessionBytes is the memory of a listed session without its encoding, and about what JSON adds to that.
	sessionBytes = 256
	// sessionVisit is the effort of comparing a session with its last version.
	sessionVisit = 8
)

// A listedSession is shared by the versions of a list, and by the responses for all rules.
type listedSession struct {
	row     kv.SessionRow
	encoded atomic.Pointer[[]byte] // set on first use
}

// sessionElements are the sessions of a list by ID, including those that a token may not read.
type sessionElements = sorted.Map[*listedSession]

// A sessionResponse is one version of a list, as some tokens see it.
type sessionResponse struct {
	visible sorted.Derived[*[]byte]
	hidden  bool
	body    *memo.Body
}

func (e *Endpoints) SessionsOfNode(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	if p.Rest == "" {
		return request.BadRequest("Missing node name")
	}
	return e.listSessions(w, r, p, p.Rest)
}

func (e *Endpoints) AllSessions(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	return e.listSessions(w, r, p, "")
}

// listSessions responds with the sessions of a node, or with all if node is empty.
func (e *Endpoints) listSessions(w http.ResponseWriter, r *http.Request, p *request.Params, node string) error {
	view, err := e.reader.Sessions(w, r, p, node)
	if err != nil {
		return err
	}
	all, id, version := view.All, view.ID, view.All.Version()
	key := memo.Key(p.Partition, node)
	cache := e.cache
	if version == 0 { // the sessions are a copy for this request
		cache = nil
	}
	ctx, responseKey := r.Context(), memo.Key("sessions", key, id.Fingerprint(aclrules.Session))
	response, err := memo.Get(ctx, cache, responseKey, version, func(ctx context.Context, previous sessionResponse) (sessionResponse, int, error) {
		elements, err := memo.Get(ctx, cache, key, version, func(ctx context.Context, previous sessionElements) (sessionElements, int, error) {
			return nextSessionElements(cpugate.Begin(ctx), previous, all, node)
		})
		if err != nil {
			return sessionResponse{}, 0, err
		}
		return previous.next(cpugate.Begin(ctx), elements, id)
	})
	if err != nil {
		return err
	}
	if response.hidden {
		authz.MarkFiltered(ctx)
	}
	return request.WriteShared(w, r, p, cache, responseKey, version, response.body)
}

// nextSessionElements returns the sessions of a node and their memory. It decodes none of them.
func nextSessionElements(work *cpugate.Work, previous sessionElements, all kv.SessionList, node string) (sessionElements, int, error) {
	defer work.Done()
	var changes []sorted.Entry[*listedSession]
	last, bytes := previous.Cursor(), 0
	var known sorted.Entry[*listedSession] // the first of previous that has not been compared, or zero
	advance := func() {
		known = sorted.Entry[*listedSession]{}
		if last.Len() > 0 {
			known = last.Next()
		}
	}
	advance()
	for id, row := range all.Rows() {
		if err := work.Spend(sessionVisit); err != nil {
			return previous, 0, err
		}
		if node != "" && !row.IsOf(node) {
			continue
		}
		bytes += 2 * (sessionBytes + row.Size())
		for ; known.Value != nil && known.Key < string(id); advance() {
			changes = append(changes, sorted.Entry[*listedSession]{Key: known.Key})
		}
		unchanged := false
		if known.Key == string(id) {
			unchanged = known.Value.row == row
			advance()
		}
		if !unchanged {
			changes = append(changes, sorted.Entry[*listedSession]{Key: string(id), Value: &listedSession{row: row}})
		}
	}
	for ; known.Value != nil; advance() {
		changes = append(changes, sorted.Entry[*listedSession]{Key: known.Key})
	}
	return previous.With(changes), bytes, nil
}

// next returns the response for other elements, and its memory. It decodes only the new ones that id may read.
func (s sessionResponse) next(work *cpugate.Work, elements sessionElements, id *acl.Identity) (sessionResponse, int, error) {
	defer work.Done()
	visible, err := sorted.DeriveKeyed(s.visible, elements, func(key string, one *listedSession) (*[]byte, error) {
		if err := work.Spend(lists.RowCost); err != nil || !id.May(aclrules.Session, one.row.Node(), aclrules.Read) {
			return nil, err
		}
		return one.encode(work, key)
	})
	if err != nil {
		return s, 0, err
	}
	next := sessionResponse{visible: visible, hidden: visible.Len() < elements.Len(), body: s.body}
	if s.body == nil || !visible.Same(s.visible.Map) {
		next.body = memo.Paged(s.body, memo.Array, visible.Map, func(encoded *[]byte) []byte { return *encoded })
	}
	return next, next.body.Size() + lists.EntryBytes*visible.Len() + sorted.SourceBytes*elements.Len(), nil
}

func (s *listedSession) encode(work *cpugate.Work, id string) (*[]byte, error) {
	if known := s.encoded.Load(); known != nil {
		return known, nil
	}
	if err := work.Spend(sessionBytes + s.row.Size()); err != nil {
		return nil, err
	}
	session, err := s.row.Session(id)
	if err != nil {
		return nil, err
	}
	encoded, err := json.Marshal(request.SessionOf(&session))
	if err != nil {
		return nil, err
	}
	s.encoded.Store(&encoded)
	return &encoded, nil
}
