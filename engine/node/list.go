// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// A list travels in pieces, each an answer of its own, and whoever passes it on
// to a client asks for the next piece when the client has taken the one before.
// So nobody has it whole, a client that is slow holds up nobody else, and there
// is little of lists on a connection that others' answers wait for.
const (
	// firstPiece comes with the answer to the question: a short list costs one
	// round trip, like a key.
	firstPiece = 64 << 10
	nextPiece  = 256 << 10
	// piecesAtATime is how many pieces after their first the lists of a node may
	// have on their way from one leader.
	piecesAtATime = 2
	// pieceTimeout is how long a leader may take for a piece, the wait for those
	// before it included.
	pieceTimeout = 30 * time.Second
)

var (
	_ httpapi.Lister = (*Node)(nil)

	errListLost = errors.New("the connection to the leader that began the list broke")
	errSilent   = errors.New("the leader that began the list does not answer")
)

// pieceFunc takes a piece of a list, see httpapi.Lister.
type pieceFunc = func(kv.Answer, contract.Meta) error

// List implements httpapi.Lister.
func (n *Node) List(ctx context.Context, partition string, q kv.Query, consistency contract.Consistency, piece pieceFunc) error {
	p, err := n.serving(ctx, partition, consistency)
	if err != nil {
		return err
	}
	if meta, ok := p.here(consistency); ok {
		return walk(p.machine.Scan(q), meta, piece)
	}
	c := newCall(readKind(consistency), n.readWindow(p, consistency))
	c.body, c.list, c.tail = append(kv.AppendQuery(c.body, &q), inPieces), true, 1
	r, err := p.drive(ctx, c)
	if err != nil {
		return err
	}
	meta := contract.LeaderMeta(max(r.answer.Index, p.machine.Index()))
	if r.scan != nil { // this node leads
		return walk(r.scan, meta, piece)
	}
	for {
		if err := piece(r.answer, meta); err != nil || r.rest == nil {
			if r.rest != nil {
				r.rest.leave()
			}
			return err
		}
		if r, err = r.rest.next(ctx); err != nil {
			return fmt.Errorf("%w: %w", contract.ErrCutOff, err)
		}
	}
}

// walk reads a list of this node's own memory.
func walk(s *kv.Scan, meta contract.Meta, piece pieceFunc) error {
	defer s.Close()
	for size := firstPiece; ; size = nextPiece {
		a, more, err := s.Next(size)
		if err != nil {
			return fmt.Errorf("%w: %w", contract.ErrCutOff, err)
		}
		if err := piece(a, meta); err != nil || !more {
			return err
		}
	}
}

// restOfList is what the leader has of a list after a piece.
type restOfList struct {
	link *link
	out  *outbox // the connection that the leader knows the list by
	id   uint64  // of the request that began it
}

// next asks for the next piece. After an error there is none.
func (l *restOfList) next(ctx context.Context) (reply, error) {
	c := newCall(callMore, pieceTimeout)
	c.body, c.list, c.rest = binary.AppendUvarint(c.body, l.id), true, l
	id, err := l.ask(ctx, c)
	if err != nil {
		c.release()
		l.leave()
		return reply{}, err
	}
	defer func() { <-l.link.pieces }()
	select {
	case <-c.done:
		r := c.reply
		c.release()
		switch r.out {
		case outcomeOK:
			return r, nil
		case outcomeRefused:
			return reply{}, errors.New(r.text)
		}
		return reply{}, errListLost
	case <-c.timer.C:
		err = errSilent
	case <-ctx.Done():
		err = ctx.Err()
	}
	l.link.forget(id) // and the list with it
	c.timer.Stop()
	return reply{}, err
}

// ask sends the call when it is its turn: with an element in the link's pieces,
// unless there is an error.
func (l *restOfList) ask(ctx context.Context, c *call) (uint64, error) {
	select {
	case l.link.pieces <- struct{}{}:
	case <-c.timer.C:
		return 0, errSilent
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	id, err := l.link.send(c)
	if err != nil {
		<-l.link.pieces
	}
	return id, err
}

// leave tells the leader that nobody wants the rest.
func (l *restOfList) leave() {
	_ = l.out.put(false, func(b []byte) []byte { // an error is the connection's, which ends the list too
		return appendRequest(b, 0, callLeave, binary.AppendUvarint(nil, l.id))
	})
}

// readWhole is a list in one piece.
func (n *Node) readWhole(ctx context.Context, partition string, q kv.Query, consistency contract.Consistency) (whole kv.Answer, meta contract.Meta, err error) {
	err = n.List(ctx, partition, q, consistency, func(a kv.Answer, m contract.Meta) error {
		a.Entries, a.Keys = append(whole.Entries, a.Entries...), append(whole.Keys, a.Keys...)
		whole, meta = a, m
		return nil
	})
	if err != nil {
		return kv.Answer{}, contract.Meta{}, err
	}
	return whole, meta, nil
}
