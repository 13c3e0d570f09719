// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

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
// refuse a query with a tail with outcomeRefused, and are then asked without
// (link.askPlainly); they never ask with one, and their lists are answered
// whole (serverConn.list).
const (
	inPieces = 1 // a tail; ends an answer, too, that is a piece
	vouched  = 2 // the other tail
)

// callKind is what is asked of a leader. The values cross the wire.
type callKind byte

const (
	callApply          callKind = 1 // body is an encoded command
	callRead           callKind = 2 // body is an encoded query, served under the lease
	callConsistentRead callKind = 3 // the same, after a majority confirmed the leader
	// Only to who has answered with a piece, over the same connection:
	callMore  callKind = 4 // the next piece of a list
	callLeave callKind = 5 // no more of it is wanted; not answered
)

// appendRequest appends one request. body is a command, which says its own
// length, or a query.
func appendRequest(b []byte, id uint64, kind callKind, body []byte) []byte {
	b = binary.AppendUvarint(b, id)
	b = append(b, byte(kind))
	if kind != callApply {
		b = binary.AppendUvarint(b, uint64(len(body)))
	}
	return append(b, body...)
}

// request is one decoded request; body aliases the frame.
type request struct {
	id   uint64
	kind callKind
	body []byte
}

// nextRequest decodes the first request of b and returns what follows.
func nextRequest(b []byte) (request, []byte, error) {
	id, n := binary.Uvarint(b)
	if n <= 0 || len(b) < n+2 {
		return request{}, nil, fmt.Errorf("%w: a request is cut off", peernet.ErrFrame)
	}
	req := request{id: id, kind: callKind(b[n])}
	b = b[n+1:]
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) {
		return request{}, nil, fmt.Errorf("%w: a request is cut off", peernet.ErrFrame)
	}
	end := n + int(size)
	switch req.kind {
	case callApply:
		req.body = b[:end] // with its length, as it lies in a log entry
	case callRead, callConsistentRead, callMore, callLeave:
		req.body = b[n:end]
	default:
		return request{}, nil, fmt.Errorf("%w: request kind %d", peernet.ErrFrame, req.kind)
	}
	return req, b[end:], nil
}

// tail is what may stand behind a query.
type tail struct {
	pieces bool // the answer may come in pieces
	voucher
}

// decodeRead decodes the body of a read. The tail aliases it.
func decodeRead(body []byte) (q kv.Query, t tail, err error) {
	q, rest, err := kv.DecodeQuery(body)
	if err != nil || len(rest) == 0 {
		return q, t, err
	}
	t.pieces = len(rest) == 1 && rest[0] == inPieces
	ok := t.pieces
	if rest[0] == vouched {
		t.voucher, ok = decodeVoucher(rest[1:])
	}
	if !ok {
		err = fmt.Errorf("%w: bytes follow a query", peernet.ErrFrame)
	}
	return q, t, err
}

// reply is one answer: of result and answer, the one that the call is for.
type reply struct {
	out    outcome
	result kv.Result
	answer kv.Answer
	text   string // why, where out is outcomeRefused

	// A list is begun by a leader, and walked by who asked.
	scan *kv.Scan    // in place of answer, where the leader is this node
	more bool        // answer is a piece, and others follow
	rest *restOfList // what follows, where another node leads
}

// long tells whether others should not wait for the answer.
func (r *reply) long() bool {
	n := len(r.text)
	for i := 0; i < len(r.answer.Entries) && n < longAnswer; i++ {
		n += len(r.answer.Entries[i].Key) + len(r.answer.Entries[i].Value)
	}
	for i := 0; i < len(r.answer.Keys) && n < longAnswer; i++ {
		n += len(r.answer.Keys[i])
	}
	return n >= longAnswer
}

// appendReply appends one answer to a call of kind.
func appendReply(b []byte, id uint64, kind callKind, r *reply) []byte {
	b = binary.AppendUvarint(b, id)
	b = append(b, byte(r.out))
	switch {
	case r.out == outcomeOK && kind == callApply:
		// Nearly always shorter than 128 bytes: the length is one byte, set afterwards.
		at := len(b)
		b = kv.AppendResult(append(b, 0), &r.result)
		if n := len(b) - at - 1; n < 0x80 {
			b[at] = byte(n)
			return b
		}
		body := kv.AppendResult(nil, &r.result)
		return append(binary.AppendUvarint(b[:at], uint64(len(body))), body...)
	case r.out == outcomeOK:
		body := kv.AppendAnswer(nil, &r.answer)
		if r.more {
			body = append(body, inPieces)
		}
		return append(binary.AppendUvarint(b, uint64(len(body))), body...)
	}
	return append(binary.AppendUvarint(b, uint64(len(r.text))), r.text...)
}

// nextReply splits the first answer off b; body aliases b.
func nextReply(b []byte) (id uint64, out outcome, body, rest []byte, err error) {
	id, n := binary.Uvarint(b)
	if n <= 0 || len(b) < n+2 {
		return 0, 0, nil, nil, fmt.Errorf("%w: an answer is cut off", peernet.ErrFrame)
	}
	out = outcome(b[n])
	b = b[n+1:]
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) || out < outcomeOK || out > outcomeRefused {
		return 0, 0, nil, nil, fmt.Errorf("%w: an answer does not parse", peernet.ErrFrame)
	}
	end := n + int(size)
	return id, out, b[n:end], b[end:], nil
}

// decodeReply is the meaning of an answer's body to a call of kind. Nothing
// of it aliases body.
func decodeReply(kind callKind, out outcome, body []byte) (reply, error) {
	r := reply{out: out}
	var rest []byte
	var err error
	switch {
	case out == outcomeOK && kind == callApply:
		r.result, rest, err = kv.DecodeResult(body)
	case out == outcomeOK:
		// The values of an answer alias what it is decoded from, and the frame
		// is used again.
		r.answer, rest, err = kv.DecodeAnswer(append([]byte(nil), body...))
		if len(rest) == 1 && rest[0] == inPieces {
			r.more, rest = true, nil
		}
	default:
		r.text = string(body)
	}
	if err == nil && len(rest) != 0 {
		err = fmt.Errorf("%w: bytes follow an answer", peernet.ErrFrame)
	}
	return r, err
}
