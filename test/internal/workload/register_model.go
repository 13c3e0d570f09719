// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

type opKind string

const (
	read             opKind = "get"
	put              opKind = "put"
	remove           opKind = "delete"
	compareAndSet    opKind = "cas"
	compareAndRemove opKind = "delete-cas"
	swap             opKind = "swap" // a transaction that reads and writes
	lock             opKind = "lock"
	unlock           opKind = "unlock"
)

// registerState is a key's value, empty if the key does not exist, and the session that holds it.
type registerState struct{ value, holder string }

// registerOp is an operation on one key. Values are unique, so a value identifies a write as its ModifyIndex does.
type registerOp struct {
	op
	key         string
	kind        opKind
	value       string
	expect      string // the value that a comparison expects
	session     string
	consistency api.Consistency

	found registerState // the state that a read or a swap found
	ok    bool          // result of a conditional write
}

func (o registerOp) String() string {
	return fmt.Sprintf("%s %s value=%s expect=%s session=%.8s: found=%.8s ok=%v %v", o.kind, o.consistency, o.value, o.expect, o.session, o.found, o.ok, o.op)
}

// step reports whether the operation's result is possible in state s, and returns the next state.
func (o registerOp) step(s registerState) (bool, registerState) {
	next, applies := registerState{o.value, s.holder}, false
	switch o.kind {
	case read:
		return o.found == s, s
	case put:
		return true, next
	case remove:
		return true, registerState{}
	case swap:
		return o.outcome == unknown || o.found == s, next
	case compareAndSet:
		applies = s.value == o.expect
	case compareAndRemove: // succeeds for a missing key, as in Consul
		applies, next = s.value == o.expect || s.value == "", registerState{}
	case lock:
		applies, next.holder = s.holder == "" || s.holder == o.session, o.session
	case unlock:
		applies, next.holder = s.holder == o.session, ""
	}
	if !applies {
		next = s
	}
	return o.outcome == unknown || o.ok == applies, next
}

// mayWrite reports whether the operation can have stored its value.
func (o registerOp) mayWrite() bool {
	return o.outcome == unknown || o.outcome == acknowledged && (o.ok || o.kind == put || o.kind == swap)
}

var registerModel = porcupine.Model{
	Init: func() any { return registerState{} },
	Step: func(state, input, _ any) (bool, any) {
		return input.(registerOp).step(state.(registerState)) //nolint:forcetypeassert // porcupine passes back what it was given
	},
}

// searchTime bounds the linearizability search for one key.
const searchTime = 10 * time.Second

// checkRegister checks the operations on one key. decided is false if the search timed out.
func checkRegister(ops []registerOp) (decided bool, err error) {
	var history []porcupine.Operation
	for _, o := range ops {
		wrote := func(w registerOp) bool { return w.value == o.found.value && w.mayWrite() && w.call < o.ret }
		switch {
		case o.outcome == unknown:
			history = append(history, porcupine.Operation{Input: o, Call: int64(o.call), Return: int64(never)})
		case o.outcome == rejected:
		case o.found.value != "" && !slices.ContainsFunc(ops, wrote):
			return true, fmt.Errorf("a value was read that was not written: %v%s", o, describe(ops))
		case o.consistency != api.Stale:
			history = append(history, porcupine.Operation{Input: o, Call: int64(o.call), Return: int64(o.ret)})
		}
	}
	result := porcupine.CheckOperationsTimeout(registerModel, history, searchTime)
	if result == porcupine.Illegal {
		return true, fmt.Errorf("the operations are not linearizable:%s", describe(ops))
	}
	return result == porcupine.Ok, nil
}

func describe(ops []registerOp) string {
	var b strings.Builder
	for _, o := range ops {
		fmt.Fprintf(&b, "\n  %v", o)
	}
	return b.String()
}
