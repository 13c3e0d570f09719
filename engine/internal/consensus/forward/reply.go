// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package forward

import "github.com/holdfastdb/terraform-provider-holdfast/engine/kv"

// Outcome is the result of one attempt at a call. The values are part of the wire format.
type Outcome byte

const (
	// OK means that the reply has a result or an answer.
	OK Outcome = 1
	// NotLeader means that the call was never sent, or that the receiver is not a ready leader. It had no effect.
	NotLeader Outcome = 2
	// Unknown means that the command may be in a log. A retry with the same ID resolves that.
	Unknown Outcome = 3
	// Busy means that a queue was full. The call had no effect.
	Busy Outcome = 4
	// Refused means that the leader rejected the call. Reply.Text has the reason.
	Refused Outcome = 5
)

// A Reply is the response to one attempt. It has a Result for a write, and an Answer for a read.
type Reply struct {
	Outcome Outcome
	Result  kv.Result
	Answer  kv.Answer
	Text    string // the reason, if Outcome is Refused

	// The leader opens a list, and the caller iterates over it with Pages.
	Scan *kv.Scan    // replaces Answer if this node leads
	more bool        // Answer is a page, and more follow
	rest *listCursor // the following pages, if another node leads
}

// long reports whether the reply is so large that other replies should not queue behind it.
func (r *Reply) long() bool {
	n := len(r.Text)
	for i := 0; i < len(r.Answer.Entries) && n < longReply; i++ {
		n += len(r.Answer.Entries[i].Key) + len(r.Answer.Entries[i].Value)
	}
	for i := 0; i < len(r.Answer.Keys) && n < longReply; i++ {
		n += len(r.Answer.Keys[i])
	}
	return n >= longReply
}
