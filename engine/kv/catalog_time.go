// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

// From level 11, the row of a check records when its status last changed. The state machine has no clock, so the time comes
// from the Flags of an OpCatalog, which earlier levels ignore. It becomes the last member of the row's JSON:
//
//	{"Node":"a",…,"ModifyIndex":0,"StatusChangedAt":"2026-01-02T03:04:05Z"}
//
// The member has a fixed length, and CheckOp never encodes it. It is therefore found without parsing the JSON.
const (
	timeMember = `,"StatusChangedAt":"`
	timeLayout = "2006-01-02T15:04:05Z"
	timeLength = len(timeMember + timeLayout + `"}`)
	// maxSeconds is the end of the year 9999, the last one that fits timeLayout.
	maxSeconds = 253402300799
)

// At returns the command with the time for the checks whose status it changes. Other commands are returned unchanged.
func (c Command) At(now time.Time) Command {
	if c.Op == OpCatalog {
		c.Flags = uint64(max(now.Unix(), 0))
	}
	return c
}

// cutTime splits the value of a check's row before the time. If it has none, the end is the closing brace.
func cutTime(value []byte) (start, end []byte) {
	if at := len(value) - timeLength; at > 0 && bytes.HasPrefix(value[at:], []byte(timeMember)) {
		return value[:at], value[at:]
	}
	at := max(len(value)-1, 0)
	return value[:at], value[at:]
}

// sameRow reports whether writing a value would leave a stored one unchanged.
func (v *state) sameRow(t tableID, stored, written []byte) bool {
	if t == tableChecks && v.level >= formatlevel.V11 {
		stored, _ = cutTime(stored)
		written, _ = cutTime(written)
	}
	return bytes.Equal(stored, written)
}

// withTime returns the operation that writes a check with the time of its last status change. previous is the stored value
// if that has the same status, and otherwise nil.
func (t *txn) withTime(o *txnOp, previous []byte) *txnOp {
	if t.level < formatlevel.V11 {
		return o
	}
	end := []byte("}")
	if previous != nil {
		_, end = cutTime(previous)
	} else if t.seconds > 0 && t.seconds <= maxSeconds {
		end = []byte(timeMember + time.Unix(int64(t.seconds), 0).UTC().Format(timeLayout) + `"}`)
	}
	timed := *o
	start, _ := cutTime(o.value)
	timed.value = slices.Concat(start, end)
	return &timed
}
