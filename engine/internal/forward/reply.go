// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package forward

import "github.com/holdfastdb/terraform-provider-holdfast/engine/kv"

// Outcome is what became of one attempt at a call. The values cross the wire.
type Outcome byte

const (
	// OK: the answer is there.
	OK Outcome = 1
	// NotLeader: whoever got it is not the leader, or not yet ready to
	// be; nothing was done. Also for what was never sent.
	NotLeader Outcome = 2
	// Unknown: a command is in a log, or may be; a retry with the same
	// ID finds out.
	Unknown Outcome = 3
	// Busy: a queue was full; nothing was done.
	Busy Outcome = 4
	// Refused: the leader could not make sense of it; the text says why.
	Refused Outcome = 5
)

// Reply is one answer: of result and answer, the one that the call is for.
type Reply struct {
	Outcome Outcome
	Result  kv.Result
	Answer  kv.Answer
	Text    string // why, where out is Refused

	// A list is begun by a leader, and walked by who asked.
	Scan *kv.Scan    // in place of answer, where the leader is this node
	more bool        // answer is a piece, and others follow
	rest *listCursor // what follows, where another node leads
}

// long tells whether others should not wait for the answer.
func (r *Reply) long() bool {
	n := len(r.Text)
	for i := 0; i < len(r.Answer.Entries) && n < longAnswer; i++ {
		n += len(r.Answer.Entries[i].Key) + len(r.Answer.Entries[i].Value)
	}
	for i := 0; i < len(r.Answer.Keys) && n < longAnswer; i++ {
		n += len(r.Answer.Keys[i])
	}
	return n >= longAnswer
}
