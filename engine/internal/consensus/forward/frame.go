// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package forward

import (
	"encoding/binary"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// A forwarding connection carries frames of requests to the leader, and frames of replies back. A frame holds whatever
// accumulated while the previous one was being written.
//
//	request ┌───────┬────────┬─────────────────────────────┐
//	        │ id uv │ kind 1 │ command, or uv length, body │   body: query and perhaps a tail, or
//	        └───────┴────────┴─────────────────────────────┘         uv id of the request that opened a list
//
//	tail    1: a list, whose reply comes in pages; or 2, uv term, ID of the server that confirms the leader
//
//	reply   ┌───────┬───────────┬───────────┬──────┐
//	        │ id uv │ outcome 1 │ length uv │ body │   body: result; or answer, and 1 if more pages
//	        └───────┴───────────┴───────────┴──────┘         follow; or text
//
// The caller chooses the IDs, which are unique on a connection. Replies come in any order. Frames have a checksum because a
// command goes into the log unchanged, where bytes that do not decode would stop every replica.
//
// A probe is a read whose body is one zero byte (probe.go). In a route call, a method, a space and a path follow that byte
// (route.go).
const (
	tailPaged        = 1 // also ends a reply that more pages follow
	tailConfirmation = 2
)

// Kind is the type of a request. The values are part of the wire format.
type Kind byte

// The kinds of requests.
const (
	KindApply          Kind = 1 // body is an encoded command
	KindRead           Kind = 2 // body is an encoded query, served under the lease
	KindConsistentRead Kind = 3 // the same, after a majority confirmed the leader
	// Sent only after a page was received, on the same connection:
	kindNextPage  Kind = 4 // requests the next page of a list
	kindCloseList Kind = 5 // discards the rest of a list; has no reply
)

// appendRequest appends one request. body is a query, or a command, which includes its own length.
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
		return request{}, nil, fmt.Errorf("%w: truncated request", peernet.ErrFrame)
	}
	req := request{id: id, kind: Kind(b[n])}
	b = b[n+1:]
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) {
		return request{}, nil, fmt.Errorf("%w: truncated request", peernet.ErrFrame)
	}
	end := n + int(size)
	switch req.kind {
	case KindApply:
		req.body = b[:end] // with its length, as in a log entry
	case KindRead, KindConsistentRead, kindNextPage, kindCloseList:
		req.body = b[n:end]
	default:
		return request{}, nil, fmt.Errorf("%w: request kind %d", peernet.ErrFrame, req.kind)
	}
	return req, b[end:], nil
}

// Tail is the optional data after a query.
type Tail struct {
	paged bool // the query is a list
	Confirmation
}

// A Confirmation is the ID and current term of the server that forwarded a consistent read. The zero value confirms no
// leader.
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
		err = fmt.Errorf("%w: unexpected data after a query", peernet.ErrFrame)
	}
	return q, t, err
}

// appendReply appends the reply to a call of the given kind.
func appendReply(b []byte, id uint64, kind Kind, r *Reply) []byte {
	b = binary.AppendUvarint(b, id)
	b = append(b, byte(r.Outcome))
	switch {
	case r.Outcome == OK && kind == KindApply:
		// A result is nearly always shorter than 128 bytes, so reserve one byte for its length and set it afterwards.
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

// nextReply splits the first reply off b; body aliases b.
func nextReply(b []byte) (id uint64, out Outcome, body, rest []byte, err error) {
	id, n := binary.Uvarint(b)
	if n <= 0 || len(b) < n+2 {
		return 0, 0, nil, nil, fmt.Errorf("%w: truncated response", peernet.ErrFrame)
	}
	out = Outcome(b[n])
	b = b[n+1:]
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) || out < OK || out > Refused {
		return 0, 0, nil, nil, fmt.Errorf("%w: malformed response", peernet.ErrFrame)
	}
	end := n + int(size)
	return id, out, b[n:end], b[end:], nil
}

// decodeReply decodes the body of a reply to a call of the given kind. The result does not alias body.
func decodeReply(kind Kind, out Outcome, body []byte) (Reply, error) {
	r := Reply{Outcome: out}
	var rest []byte
	var err error
	switch {
	case out == OK && kind == KindApply:
		r.Result, rest, err = kv.DecodeResult(body)
	case out == OK:
		// An Answer's values alias their input, and the frame's buffer is reused.
		r.Answer, rest, err = kv.DecodeAnswer(append([]byte(nil), body...))
		if len(rest) == 1 && rest[0] == tailPaged {
			r.more, rest = true, nil
		}
	default:
		r.Text = string(body)
	}
	if err == nil && len(rest) != 0 {
		err = fmt.Errorf("%w: unexpected data after a response", peernet.ErrFrame)
	}
	return r, err
}
