// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

const (
	// flushBytes is how much of a list is buffered before it is sent. A shorter list gets a Content-Length.
	flushBytes = 64 << 10
	// valueStep is how many bytes of a value are encoded at a time. It is a multiple of three, so base64 adds no
	// padding between the parts.
	valueStep = 3 << 14
	// maxLists limits the number of long lists that are sent concurrently. Each costs about 100 KiB here, plus one
	// piece of the list if another node is the leader.
	maxLists = 256
	// maxWaiting limits the number of lists that wait for their turn, and maxWait limits how long they wait.
	maxWaiting = 1024
	maxWait    = 10 * time.Second
)

var (
	errTooStale     = errors.New("older than ?max_stale")
	errNothingNew   = errors.New("no newer than ?index")
	errTooManyLists = &statusError{http.StatusTooManyRequests,
		fmt.Sprintf("this node is already sending %d large lists, which is its limit: retry later, or use another node", maxLists)}
)

// wholeLists adapts a Backend that does not implement Lister. It returns each list as a single piece.
type wholeLists struct{ Backend }

func (b wholeLists) List(ctx context.Context, partition string, q kv.Query, c Consistency, piece func(kv.Answer, Meta) error) error {
	a, m, err := b.Read(ctx, partition, q, c)
	if err != nil {
		return err
	}
	return piece(a, m)
}

// list serves ?recurse and ?keys.
func (h *handler) list(w http.ResponseWriter, r *http.Request, q kv.Query, p *params) error {
	buf := buffer()
	l := listWriter{ctx: r.Context(), w: w, gate: h.lists, pretty: p.pretty, locked: p.locked, consistency: p.consistency(), buf: buf, b: (*buf)[:0]}
	defer l.close()
	wait, err := h.newBlockingQuery(w, p, q)
	if err != nil {
		return err
	}
	maxStale := p.maxStale // capturing p in the closure would move it to the heap for every request
	for tries := 1; ; tries++ {
		err := h.data.List(r.Context(), p.partition, q, l.consistency, func(a kv.Answer, m Meta) error {
			if l.consistency == Stale && maxStale > 0 && m.LastContact > maxStale {
				return errTooStale
			}
			if !wait.ready(a.Index) {
				return errNothingNew
			}
			return l.add(a, m)
		})
		switch {
		case err == nil:
			l.end(q)
			return nil
		case l.sent:
			// Abort the connection, so that the client notices that the response is incomplete.
			h.log.Debug("a list response was truncated", "prefix", q.Key, "error", err)
			panic(http.ErrAbortHandler)
		case errors.Is(err, errNothingNew):
			if err := wait.wait(r.Context()); err != nil {
				return err
			}
			tries = 0
		case errors.Is(err, errTooStale): // retry on the leader
			l.consistency = Default
		case !errors.Is(err, ErrCutOff) || tries > 1:
			return err
		}
		l.reset()
	}
}

// listWriter streams a list piece by piece. The output is identical to that of encoding/json for the whole list.
type listWriter struct {
	ctx         context.Context //nolint:containedctx // the writer does not outlive the request
	w           http.ResponseWriter
	gate        *gate
	pretty      bool
	locked      bool // omit entries without a session
	consistency Consistency

	piece kv.Answer // Found and Index of the latest piece, which apply to the whole list
	meta  Meta
	n     int    // entries and keys so far
	b     []byte // buffered output
	buf   *[]byte
	sent  bool // whether any output has been sent
}

// add writes a piece.
func (l *listWriter) add(a kv.Answer, m Meta) error {
	l.piece, l.meta = kv.Answer{Found: a.Found, Index: a.Index}, m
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

// flush sends the buffer if it holds at least flushBytes. Before the first write, it waits for this list's turn at the
// gate.
func (l *listWriter) flush() error {
	if len(l.b) < flushBytes {
		return nil
	}
	if !l.sent {
		if err := l.gate.enter(l.ctx); err != nil {
			return err
		}
		l.sent = true
		writeMeta(l.w.Header(), l.piece.Index, l.meta, l.consistency)
		l.w.Header()["Content-Type"] = jsonType
	}
	_, err := l.w.Write(l.b)
	l.b = l.b[:0]
	return err
}

// end completes the response.
func (l *listWriter) end(q kv.Query) {
	if !l.sent {
		writeMeta(l.w.Header(), l.piece.Index, l.meta, l.consistency)
		// Listing the keys of the root returns an empty array rather than 404.
		if !l.piece.Found && (q.Kind == kv.QueryList || q.Key != "") {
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
		writeJSONBytes(l.w, l.b, false, nil)
		return
	}
	_, _ = l.w.Write(l.b) // fails only if the client disconnected
}

// reset discards the buffered output, so that the list can be restarted.
func (l *listWriter) reset() { l.b, l.n = l.b[:0], 0 }

// close releases the writer's slot at the gate and its buffer.
func (l *listWriter) close() {
	if l.sent {
		l.gate.leave()
	}
	if cap(l.b) <= maxPooled {
		*l.buf = l.b
		buffers.Put(l.buf)
	}
}

// gate limits the number of lists that are being sent, and the number that are waiting.
type gate struct {
	sending chan struct{} // one per list; depth maxLists; never closed
	waiting atomic.Int32
}

func newGate(n int) *gate { return &gate{sending: make(chan struct{}, n)} }

func (g *gate) enter(ctx context.Context) error {
	select {
	case g.sending <- struct{}{}:
		return nil
	default:
	}
	defer g.waiting.Add(-1)
	if g.waiting.Add(1) > maxWaiting {
		return errTooManyLists
	}
	ctx, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	select {
	case g.sending <- struct{}{}:
		return nil
	case <-ctx.Done():
		return errTooManyLists
	}
}

func (g *gate) leave() { <-g.sending }
