// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package forward

import (
	"encoding/binary"
	"slices"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// listID is the body of kindNextPage and kindCloseList. No list has the id 0.
func listID(body []byte) uint64 {
	id, _ := binary.Uvarint(body)
	return id
}

const (
	// listWorkers is how many pieces are put together for one peer at a time.
	listWorkers = 4
	// maxOpenLists is how many lists of one peer wait to be asked for more. The
	// one that has waited longest goes: its peer forgot it, since it has fewer
	// clients than that (httpapi's maxLists and maxWaiting).
	maxOpenLists = 2048
	// maxWholeBytes is the longest list for a peer that knows no pieces: with it
	// a frame stays below MaxFrameBytes, beyond which such a peer ends the connection.
	maxWholeBytes = peernet.MaxFrameBytes - 1<<20
)

// openLists are the lists of one connection of which not all pieces were sent.
type openLists struct {
	workers chan struct{} // one per piece that is put together; depth listWorkers; never closed

	mu struct {
		sync.Mutex
		waiting []openList // for the peer to ask for more; longest first
		closed  bool
	}
}

type openList struct {
	id   uint64 // of the request that began it
	scan *kv.Scan
}

func newOpenLists() *openLists { return &openLists{workers: make(chan struct{}, listWorkers)} }

// put keeps a list until it is taken.
func (o *openLists) put(id uint64, scan *kv.Scan) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.mu.closed {
		scan.Close()
		return
	}
	if len(o.mu.waiting) >= maxOpenLists {
		o.mu.waiting[0].scan.Close()
		o.mu.waiting = slices.Delete(o.mu.waiting, 0, 1)
	}
	o.mu.waiting = append(o.mu.waiting, openList{id, scan})
}

// take returns a list and forgets it; nil where there is none.
func (o *openLists) take(id uint64) *kv.Scan {
	o.mu.Lock()
	defer o.mu.Unlock()
	i := slices.IndexFunc(o.mu.waiting, func(l openList) bool { return l.id == id })
	if i < 0 {
		return nil
	}
	scan := o.mu.waiting[i].scan
	o.mu.waiting = slices.Delete(o.mu.waiting, i, i+1)
	return scan
}

func (o *openLists) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.mu.closed = true
	for _, l := range o.mu.waiting {
		l.scan.Close()
	}
	o.mu.waiting = nil
}

// list begins a list for the peer: as this node's own clients do, but that the
// pieces go over the connection.
func (s *serverConn) list(to Sink, body []byte) {
	c := &Call{Kind: to.kind, body: body, Done: make(chan struct{}, 1)}
	c.Serve(s.handler)
	<-c.Done
	if c.Reply.Scan == nil {
		to.Send(&c.Reply)
		return
	}
	if _, tail, _ := DecodeRead(body); tail.paged {
		s.page(to, to.id, c.Reply.Scan, firstPageBytes)
		return
	}
	s.whole(to, c.Reply.Scan)
}

// whole answers a peer of the version before lists came in pieces.
func (s *serverConn) whole(to Sink, scan *kv.Scan) {
	defer scan.Close()
	a, more, err := s.next(scan, maxWholeBytes)
	switch {
	case err != nil:
		to.Send(&Reply{Outcome: Refused, Text: err.Error()})
	case more:
		to.Send(&Reply{Outcome: Refused, Text: "the list is too long for this node's version: ask the leader itself, or install the version that the leader has"})
	default:
		to.Send(&Reply{Outcome: OK, Answer: a})
	}
}

// more answers with the next piece of a list.
func (s *serverConn) more(to Sink, id uint64) {
	scan := s.lists.take(id)
	if scan == nil {
		to.Send(&Reply{Outcome: Refused, Text: "the leader does not know the list any more"})
		return
	}
	s.page(to, id, scan, pageBytes)
}

// page answers with a piece of the list id, and keeps the list if others follow.
func (s *serverConn) page(to Sink, id uint64, scan *kv.Scan, size int) {
	a, more, err := s.next(scan, size)
	if err != nil {
		to.Send(&Reply{Outcome: Refused, Text: err.Error()})
		return
	}
	if more {
		s.lists.put(id, scan)
	}
	to.Send(&Reply{Outcome: OK, Answer: a, more: more})
}

func (s *serverConn) next(scan *kv.Scan, size int) (kv.Answer, bool, error) {
	s.lists.workers <- struct{}{}
	defer func() { <-s.lists.workers }()
	return scan.Next(size)
}
