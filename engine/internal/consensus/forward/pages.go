// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package forward

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// A list travels in pages, one reply each. The forwarding node requests the next page when its client has consumed the
// previous one. As a result, no node holds a whole list, a slow client does not delay others, and other replies on the
// connection queue behind only a few pages.
const (
	// firstPageBytes is the size of the page in the first reply. A short list takes one round trip, like a key.
	firstPageBytes = 64 << 10
	pageBytes      = 256 << 10
	// maxPagesInFlight limits the pages in flight from one leader to this node, not counting first pages.
	maxPagesInFlight = 2
	// pageTimeout is how long a page may take, including the wait for earlier ones.
	pageTimeout = 30 * time.Second
)

var (
	errListLost    = errors.New("the connection to the leader that started the list was lost")
	errPageTimeout = errors.New("the leader that started the list does not respond")
)

// listCursor refers to the rest of a list on the leader.
type listCursor struct {
	link *Link
	out  *outbox // the connection on which the list is open
	id   uint64  // of the request that opened it
}

// next requests the next page. After an error the cursor is invalid.
func (l *listCursor) next(ctx context.Context) (Reply, error) {
	c := l.link.calls.get(kindNextPage, pageTimeout)
	c.body, c.list, c.rest = binary.AppendUvarint(c.body, l.id), true, l
	id, err := l.send(ctx, c)
	if err != nil {
		c.Release()
		l.close()
		return Reply{}, err
	}
	defer func() { <-l.link.pages }()
	select {
	case <-c.Done:
		r := c.Reply
		c.Release()
		switch r.Outcome {
		case OK:
			return r, nil
		case Refused:
			return Reply{}, errors.New(r.Text)
		}
		return Reply{}, errListLost
	case <-c.Deadline.C:
		err = errPageTimeout
	case <-ctx.Done():
		err = ctx.Err()
	}
	l.link.Forget(id) // also closes the list
	c.Deadline.Stop()
	return Reply{}, err
}

// send waits for a slot in Link.pages and sends the call. Unless it fails, the caller must free the slot.
func (l *listCursor) send(ctx context.Context, c *Call) (uint64, error) {
	select {
	case l.link.pages <- struct{}{}:
	case <-c.Deadline.C:
		return 0, errPageTimeout
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	id, err := l.link.Send(c)
	if err != nil {
		<-l.link.pages
	}
	return id, err
}

// close makes the leader discard the rest of the list.
func (l *listCursor) close() {
	_ = l.out.put(byFlusher, func(b []byte) []byte { // a connection error closes the list too
		return appendRequest(b, 0, kindCloseList, binary.AppendUvarint(nil, l.id))
	})
}

// Pages calls page with each page of the list that the reply starts, and returns page's error unchanged.
// If a later page is unavailable, the error is contract.ErrCutOff.
func (r Reply) Pages(ctx context.Context, page func(kv.Answer) error) (err error) {
	if r.Scan != nil { // this node leads
		return ScanPages(r.Scan, page)
	}
	for {
		if err := page(r.Answer); err != nil || r.rest == nil {
			if r.rest != nil {
				r.rest.close()
			}
			return err
		}
		if r, err = r.rest.next(ctx); err != nil {
			return fmt.Errorf("%w: %w", contract.ErrCutOff, err)
		}
	}
}

// ScanPages is Pages for a list in this node's memory. It closes the scan.
func ScanPages(s *kv.Scan, page func(kv.Answer) error) error {
	defer s.Close()
	for size := firstPageBytes; ; size = pageBytes {
		a, more, err := s.Next(size)
		if err != nil {
			return fmt.Errorf("%w: %w", contract.ErrCutOff, err)
		}
		if err := page(a); err != nil || !more {
			return err
		}
	}
}
