// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package forward

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// A list travels in pieces, each an answer of its own, and whoever passes it on
// to a client asks for the next piece when the client has taken the one before.
// So nobody has it whole, a client that is slow holds up nobody else, and there
// is little of lists on a connection that others' answers wait for.
const (
	// firstPageBytes comes with the answer to the question: a short list costs one
	// round trip, like a key.
	firstPageBytes = 64 << 10
	pageBytes      = 256 << 10
	// maxPagesInFlight is how many pieces after their first the lists of a node may
	// have on their way from one leader.
	maxPagesInFlight = 2
	// pageTimeout is how long a leader may take for a piece, the wait for those
	// before it included.
	pageTimeout = 30 * time.Second
)

var (
	errListLost    = errors.New("the connection to the leader that began the list broke")
	errPageTimeout = errors.New("the leader that began the list does not answer")
)

// listCursor is what the leader has of a list after a piece.
type listCursor struct {
	link *Link
	out  *outbox // the connection that the leader knows the list by
	id   uint64  // of the request that began it
}

// next asks for the next piece. After an error there is none.
func (l *listCursor) next(ctx context.Context) (Reply, error) {
	c := l.link.calls.get(kindNextPage, pageTimeout)
	c.body, c.list, c.rest = binary.AppendUvarint(c.body, l.id), true, l
	id, err := l.ask(ctx, c)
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
	l.link.Forget(id) // and the list with it
	c.Deadline.Stop()
	return Reply{}, err
}

// ask sends the call when it is its turn: with an element in the link's pieces,
// unless there is an error.
func (l *listCursor) ask(ctx context.Context, c *Call) (uint64, error) {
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

// close tells the leader that nobody wants the rest.
func (l *listCursor) close() {
	_ = l.out.put(false, func(b []byte) []byte { // an error is the connection's, which ends the list too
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
