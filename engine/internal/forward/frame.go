// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package forward

import (
	"encoding/binary"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// A forwarding connection carries frames both ways: requests to the leader,
// answers back. A frame holds whatever waited while the one before it was
// being written.
//
//	request ┌───────┬────────┬─────────────────────────────┐
//	        │ id uv │ kind 1 │ command, or uv length, body │   body: query and perhaps a tail, or
//	        └───────┴────────┴─────────────────────────────┘         uv id of the request that began a list
//
//	tail    1: the answer may come in pieces; or 2, uv term, ID of the server that vouches for the leader
//
//	answer  ┌───────┬───────────┬───────────┬──────┐
//	        │ id uv │ outcome 1 │ length uv │ body │   body: result; or answer, and 1 if it is a piece and
//	        └───────┴───────────┴───────────┴──────┘         others follow; or text
//
// Ids are the caller's, one per request on a connection. Answers come in any
// order. The checksum is there because a command goes from here into the log
// as it is, where bytes that do not decode would stop every replica.
//
// Servers of the first version know neither tails nor lists in pieces. They
// refuse a query with a tail with Refused, and are then asked without
// (link.resendWithoutTail); they never ask with one, and their lists are answered
// whole (serverConn.list).
const (
	tailPaged        = 1 // a tail; ends an answer, too, that is a piece
	tailConfirmation = 2 // the other tail
)

// Kind is what is asked of a leader. The values cross the wire.
type Kind byte

const (
	KindApply          Kind = 1 // body is an encoded command
	KindRead           Kind = 2 // body is an encoded query, served under the lease
	KindConsistentRead Kind = 3 // the same, after a majority confirmed the leader
	// Only to who has answered with a piece, over the same connection:
	kindNextPage  Kind = 4 // the next piece of a list
	kindCloseList Kind = 5 // no more of it is wanted; not answered
)

// appendRequest appends one request. body is a command, which says its own
// length, or a query.
func appendRequest(b []byte, id uint64, kind Kind, body []byte) []byte {
	b = binary.AppendUvarint(b, id)
	b = append(b, byte(kind))
	if kind != KindApply {
		b = binary.AppendUvarint(b, uint64(len(body)))
	}
	return append(b, body...)
}

// request is one decoded request; body aliases the frame.
type request struct {
	id   uint64
	kind Kind
	body []byte
}

// nextRequest decodes the first request of b and returns what follows.
func nextRequest(b []byte) (request, []byte, error) {
	id, n := binary.Uvarint(b)
	if n <= 0 || len(b) < n+2 {
		return request{}, nil, fmt.Errorf("%w: a request is cut off", peernet.ErrFrame)
	}
	req := request{id: id, kind: Kind(b[n])}
	b = b[n+1:]
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) {
		return request{}, nil, fmt.Errorf("%w: a request is cut off", peernet.ErrFrame)
	}
	end := n + int(size)
	switch req.kind {
	case KindApply:
		req.body = b[:end] // with its length, as it lies in a log entry
	case KindRead, KindConsistentRead, kindNextPage, kindCloseList:
		req.body = b[n:end]
	default:
		return request{}, nil, fmt.Errorf("%w: request kind %d", peernet.ErrFrame, req.kind)
	}
	return req, b[end:], nil
}

// Tail is what may stand behind a query.
type Tail struct {
	paged bool // the answer may come in pieces
	Confirmation
}

// DecodeRead decodes the body of a read. The tail aliases it.
func DecodeRead(body []byte) (q kv.Query, t Tail, err error) {
	q, rest, err := kv.DecodeQuery(body)
	if err != nil || len(rest) == 0 {
		return q, t, err
	}
	t.paged = len(rest) == 1 && rest[0] == tailPaged
	ok := t.paged
	if rest[0] == tailConfirmation {
		t.Confirmation, ok = decodeConfirmation(rest[1:])
	}
	if !ok {
		err = fmt.Errorf("%w: bytes follow a query", peernet.ErrFrame)
	}
	return q, t, err
}

// appendReply appends one answer to a call of kind.
func appendReply(b []byte, id uint64, kind Kind, r *Reply) []byte {
	b = binary.AppendUvarint(b, id)
	b = append(b, byte(r.Outcome))
	switch {
	case r.Outcome == OK && kind == KindApply:
		// Nearly always shorter than 128 bytes: the length is one byte, set afterwards.
		at := len(b)
		b = kv.AppendResult(append(b, 0), &r.Result)
		if n := len(b) - at - 1; n < 0x80 {
			b[at] = byte(n)
			return b
		}
		body := kv.AppendResult(nil, &r.Result)
		return append(binary.AppendUvarint(b[:at], uint64(len(body))), body...)
	case r.Outcome == OK:
		body := kv.AppendAnswer(nil, &r.Answer)
		if r.more {
			body = append(body, tailPaged)
		}
		return append(binary.AppendUvarint(b, uint64(len(body))), body...)
	}
	return append(binary.AppendUvarint(b, uint64(len(r.Text))), r.Text...)
}

// nextReply splits the first answer off b; body aliases b.
func nextReply(b []byte) (id uint64, out Outcome, body, rest []byte, err error) {
	id, n := binary.Uvarint(b)
	if n <= 0 || len(b) < n+2 {
		return 0, 0, nil, nil, fmt.Errorf("%w: an answer is cut off", peernet.ErrFrame)
	}
	out = Outcome(b[n])
	b = b[n+1:]
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) || out < OK || out > Refused {
		return 0, 0, nil, nil, fmt.Errorf("%w: an answer does not parse", peernet.ErrFrame)
	}
	end := n + int(size)
	return id, out, b[n:end], b[end:], nil
}

// decodeReply is the meaning of an answer's body to a call of kind. Nothing
// of it aliases body.
func decodeReply(kind Kind, out Outcome, body []byte) (Reply, error) {
	r := Reply{Outcome: out}
	var rest []byte
	var err error
	switch {
	case out == OK && kind == KindApply:
		r.Result, rest, err = kv.DecodeResult(body)
	case out == OK:
		// The values of an answer alias what it is decoded from, and the frame
		// is used again.
		r.Answer, rest, err = kv.DecodeAnswer(append([]byte(nil), body...))
		if len(rest) == 1 && rest[0] == tailPaged {
			r.more, rest = true, nil
		}
	default:
		r.Text = string(body)
	}
	if err == nil && len(rest) != 0 {
		err = fmt.Errorf("%w: bytes follow an answer", peernet.ErrFrame)
	}
	return r, err
}

// Confirmation is what stands behind a query. Its zero value vouches for nobody.
type Confirmation struct {
	Term uint64
	ID   []byte // aliases what it was decoded from
}

func decodeConfirmation(b []byte) (v Confirmation, ok bool) {
	term, n := binary.Uvarint(b)
	if n <= 0 {
		return v, false
	}
	return Confirmation{Term: term, ID: b[n:]}, true
}
