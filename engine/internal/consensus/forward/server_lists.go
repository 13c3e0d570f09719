// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package forward

import (
	"encoding/binary"
	"slices"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

const (
	// listWorkers is how many pages are built concurrently for one peer.
	listWorkers = 4
	// maxOpenLists limits the open lists of one peer. Beyond the limit, the list whose reader has stalled for
	// the longest is closed.
	maxOpenLists = 2048
)

// openLists are the lists of one connection that have unsent pages.
type openLists struct {
	workers chan struct{} // one per page being built; depth listWorkers; never closed

	mu struct {
		sync.Mutex
		waiting []openList // for the peer's next request; oldest first
		closed  bool
	}
}

type openList struct {
	id   uint64 // of the request that opened it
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

// take removes a list and returns it, or nil if it is not open.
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

// listID decodes the body of kindNextPage and kindCloseList. No list has the ID 0.
func listID(body []byte) uint64 {
	id, _ := binary.Uvarint(body)
	return id
}

// list opens a list as a local call would, and sends its first page to the peer.
func (s *serverConn) list(to Sink, body []byte) {
	c := &Call{Kind: to.kind, body: body, Done: make(chan struct{}, 1)}
	c.Serve(s.handler)
	<-c.Done
	if c.Reply.Scan == nil {
		to.Send(&c.Reply)
		return
	}
	s.page(to, to.id, c.Reply.Scan, firstPageBytes)
}

// nextPage replies with the next page of a list.
func (s *serverConn) nextPage(to Sink, id uint64) {
	scan := s.lists.take(id)
	if scan == nil {
		to.Send(&Reply{Outcome: Refused, Text: "the list has expired on the leader"})
		return
	}
	s.page(to, id, scan, pageBytes)
}

// page replies with a page of the list id, and keeps the list open if more follow.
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
