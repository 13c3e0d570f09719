// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvhttp

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/http"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/blocking"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

const (
	// flushBytes is how much of a list is buffered before it is sent. A shorter list gets a Content-Length.
	flushBytes = 64 << 10
	// valueStep is how many bytes of a value are encoded at a time. It is a multiple of three, so base64 adds no
	// padding between the parts.
	valueStep = 3 << 14
	// minPieceEffort stands for reading a piece whose keys are all hidden.
	minPieceEffort = 8 << 10
)

var (
	errTooStale   = errors.New("older than ?max_stale")
	errNothingNew = errors.New("no newer than ?index")
)

// list serves ?recurse and ?keys. Each attempt uses this node's own keys and a shared response if it can (shared.go), and
// otherwise streams the list.
func (e *Endpoints) list(w http.ResponseWriter, r *http.Request, q kv.Query, params *request.Params) error {
	l := listRequest{Endpoints: e, w: w, r: r, p: *params, consistency: params.Consistency()} // a copy, so that params stays on the stack
	var err error
	if l.query, err = parseListQuery(q, &l.p); err != nil {
		return err
	}
	if l.query.changes && l.p.Index == "" && l.p.Wait != "" {
		l.p.Index = l.p.Since
	}
	if l.wait, err = e.reader.Query(w, &l.p, q); err != nil {
		return err
	}
	for tries := 1; ; tries++ {
		err := l.share()
		if errors.Is(err, errUnshared) {
			err = l.stream()
		}
		switch {
		case errors.Is(err, errNothingNew):
			if err := l.wait.Wait(r.Context()); err != nil {
				return err
			}
			tries = 0
		case errors.Is(err, errTooStale): // retry on the leader
			l.consistency = contract.Default
		case !errors.Is(err, contract.ErrCutOff) || tries > 1:
			return err
		}
	}
}

// A listRequest is the state of a request between its attempts.
type listRequest struct {
	*Endpoints
	w           http.ResponseWriter
	r           *http.Request
	p           request.Params
	query       listQuery
	consistency contract.Consistency
	wait        *blocking.Query
	// reset is set once the request is known to need all keys instead of the changes. It then no longer waits.
	reset api.ResetReason
}

// usable returns errTooStale or errNothingNew unless a result with the given index should be sent.
func (l *listRequest) usable(index uint64, m contract.Meta) error {
	if l.consistency == contract.Stale && l.p.MaxStale > 0 && m.LastContact > l.p.MaxStale {
		return errTooStale
	}
	if l.reset == "" && !l.wait.Ready(index) {
		return errNothingNew
	}
	return nil
}

// stream responds with the whole list, of which it holds only one piece at a time.
func (l *listRequest) stream() error {
	l.streaming.Add(1)
	defer l.streaming.Add(-1)
	buf := buffer()
	out := listWriter{w: l.w, pretty: l.p.Pretty, locked: l.p.Locked, consistency: l.consistency, buf: buf, b: (*buf)[:0], work: cpugate.Begin(l.r.Context())}
	defer out.close()
	if l.reset != "" {
		out.deletePrefix(l.query.Key)
	}
	err := l.guard.List(l.r.Context(), l.p.Partition, l.query.Query, l.consistency, func(a kv.Answer, m contract.Meta) error {
		if err := l.usable(a.Index, m); err != nil {
			return err
		}
		return out.add(a, m)
	})
	switch {
	case err == nil:
		out.end(l.query.Query)
	case out.sent && !errors.Is(err, blocking.ErrWithheld):
		// Abort the connection, so that the client notices that the response is incomplete.
		l.node.Log.Debug("a list response was truncated", "prefix", l.query.Key, "error", err)
		panic(http.ErrAbortHandler)
	}
	return err
}

// listWriter streams a list piece by piece. The output is identical to that of encoding/json for the whole list.
type listWriter struct {
	w           http.ResponseWriter
	pretty      bool
	locked      bool // omit entries without a session
	consistency contract.Consistency
	work        *cpugate.Work // has a turn only within add, and not during a write

	piece kv.Answer // Found and Index of the latest piece, which apply to the whole list
	meta  contract.Meta
	bytes int    // the memory of the latest piece
	n     int    // entries and keys so far
	b     []byte // buffered output
	buf   *[]byte
	sent  bool // whether any output has been sent
}

// add writes a piece.
func (l *listWriter) add(a kv.Answer, m contract.Meta) error {
	l.piece, l.meta = kv.Answer{Found: a.Found, Index: a.Index}, m
	l.bytes = pieceBytes(&a)
	defer l.work.Done()
	if err := admission.Reserve(l.w, l.bytes+cap(l.b)); err != nil { // the piece stays in memory while the work waits for a turn
		return err
	}
	if err := l.work.Spend(max(l.bytes, minPieceEffort)); err != nil {
		return err
	}
	for i := range a.Entries {
		if l.locked && a.Entries[i].Session == "" {
			continue
		}
		l.next()
		if err := l.entry(&a.Entries[i]); err != nil {
			return err
		}
	}
	for _, k := range a.Keys {
		l.next()
		l.b = appendJSONString(l.b, k)
		if err := l.flush(); err != nil {
			return err
		}
	}
	return nil
}

// pieceBytes returns the memory of a piece.
func pieceBytes(a *kv.Answer) int {
	const entryBytes, keyBytes = 96, 16 // without their text
	n := entryBytes*len(a.Entries) + keyBytes*len(a.Keys)
	for i := range a.Entries {
		n += len(a.Entries[i].Key) + len(a.Entries[i].Value)
	}
	for _, k := range a.Keys {
		n += len(k)
	}
	return n
}

// deletePrefix writes the element that precedes all keys in a response to ?since.
func (l *listWriter) deletePrefix(prefix string) {
	l.next()
	l.b = appendDeletion(l.b, prefix, true)
}

// emptyIsNotFound reports whether a list without keys has status 404. Listing the names at the root returns an empty array.
func emptyIsNotFound(q kv.Query) bool { return q.Kind == kv.QueryList || q.Key != "" }

// next starts a new array element.
func (l *listWriter) next() {
	before := byte(',')
	if l.n++; l.n == 1 {
		before = '['
	}
	if l.b = append(l.b, before); l.pretty {
		l.b = append(l.b, "\n    "...)
	}
}

// entry writes an entry. It encodes a long value in parts.
func (l *listWriter) entry(e *kv.Entry) error {
	if l.pretty {
		var indented bytes.Buffer
		if err := json.Indent(&indented, appendEntry(nil, e), "    ", "    "); err != nil {
			return err // unreachable: the entry was just encoded
		}
		l.b = append(l.b, indented.Bytes()...)
		return l.flush()
	}
	if len(e.Value) <= valueStep {
		l.b = appendEntry(l.b, e)
		return l.flush()
	}
	l.b = append(appendBeforeValue(l.b, e), '"')
	for part := range slices.Chunk(e.Value, valueStep) {
		l.b = base64.StdEncoding.AppendEncode(l.b, part)
		if err := l.flush(); err != nil {
			return err
		}
	}
	l.b = appendAfterValue(append(l.b, '"'), e)
	return l.flush()
}

// flush sends the buffer if it holds at least flushBytes.
func (l *listWriter) flush() error {
	if len(l.b) < flushBytes {
		return nil
	}
	if err := admission.Reserve(l.w, l.bytes+cap(l.b)); err != nil {
		return err
	}
	if !l.sent {
		l.sent = true
		request.WriteMeta(l.w.Header(), l.piece.Index, l.meta, l.consistency)
		l.w.Header()["Content-Type"] = request.JSONType
	}
	l.work.Done()
	_, err := l.w.Write(l.b)
	l.b = l.b[:0]
	if err != nil {
		return err
	}
	return l.work.Spend(flushBytes)
}

// end completes the response.
func (l *listWriter) end(q kv.Query) {
	if !l.sent {
		request.WriteMeta(l.w.Header(), l.piece.Index, l.meta, l.consistency)
		if !l.piece.Found && l.n == 0 && emptyIsNotFound(q) {
			l.w.WriteHeader(http.StatusNotFound)
			return
		}
	}
	switch {
	case l.n == 0:
		l.b = append(l.b, '[')
	case l.pretty:
		l.b = append(l.b, '\n')
	}
	if l.b = append(l.b, ']'); l.pretty {
		l.b = append(l.b, '\n')
	}
	if !l.sent {
		request.WriteJSONBytes(l.w, l.b, false)
		return
	}
	_, _ = l.w.Write(l.b) // fails only if the client disconnected
}

// close releases the writer's buffer.
func (l *listWriter) close() { release(l.buf, l.b) }
