// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"errors"
	"fmt"
)

// Limits on what a client may store, checked by Validate. The machine itself
// applies whatever an entry holds, so that a lower limit in a later version
// cannot make replicas disagree about an old entry.
const (
	// MaxKeyBytes is the longest key. Consul has no limit of its own beyond
	// what an URL can carry; a key here is in every log entry, snapshot and
	// list answer, and must stay small beside its value.
	MaxKeyBytes = 512
	// MaxValueBytes is the largest value, Consul's default for kv_max_value_size.
	MaxValueBytes = 512 << 10
)

// Errors that decoding and applying return, wrapped.
var (
	// ErrCorrupt: bytes that no encoder of this package wrote.
	ErrCorrupt = errors.New("corrupt encoding")
	// ErrVersion: a format or an operation that a newer Holdfast wrote.
	ErrVersion = errors.New("written by a newer version")
	// ErrInvalid: a command that Validate refuses.
	ErrInvalid = errors.New("invalid command")
	// ErrStopped: an earlier entry could not be applied, and so no later one
	// may be. The error that is wrapped beside it says which and why.
	ErrStopped = errors.New("the state machine is stopped")
)

// Op is what a command does. The values are on disk: never renumber one.
type Op byte

const (
	// OpPut sets Key to Value and Flags.
	OpPut Op = 1
	// OpDelete removes Key; a key that is not there is no error.
	OpDelete Op = 2
	// OpDeleteTree removes every key that starts with Key, all keys where it
	// is empty.
	OpDeleteTree Op = 3
	// OpCAS puts if Key's ModifyIndex is Index, or, with Index 0, if there is
	// no such key.
	OpCAS Op = 4
	// OpDeleteCAS deletes if Key's ModifyIndex is Index. As in Consul, a key
	// that is already gone is a success.
	OpDeleteCAS Op = 5
	// OpSettings changes cluster settings, all of Settings or nothing.
	OpSettings Op = 6
	// OpBarrier changes nothing. Its result says that everything before it
	// in the log is applied.
	OpBarrier Op = 7
	// OpLevel raises the partition's level to Index. It steps no index, but from 0 to 1: nothing that a
	// client can see changes.
	OpLevel Op = 8
	// OpLoad adds exported keys, Value, to the load that Key names. Index is how many keys it
	// has before; 0 begins it, in place of any other.
	OpLoad Op = 9
	// OpSwitch puts the load that Key names in the place of all keys, if it has Index keys
	// and Value is their sum. If not, the load is gone and the keys are as they were.
	OpSwitch Op = 10
	// OpSession begins the session Key, which is what Value says (NewSession). Not OK where there is one of that ID.
	OpSession Op = 11
	// OpEndSession ends the session Key, and frees or deletes what it holds.
	OpEndSession Op = 12
	// OpLock puts, if Session holds Key or nobody does, and has it held by Session.
	OpLock Op = 13
	// OpUnlock puts, if Session holds Key, and frees it.
	OpUnlock Op = 14
	// OpTxn does all operations in Value (AppendTxn), or none. The result's message is a TxnResult.
	OpTxn Op = 15
	// OpCatalog is OpTxn for operations on nodes, services and checks, too. The partition's index takes a step only where
	// keys are concerned. The result's message is empty where there is nothing to tell.
	OpCatalog Op = 16
	// OpObjects is OpCatalog for operations on objects, too (object.go).
	OpObjects Op = 17
	// OpExpireDelay removes the lock delay of Key if it started at Index. The partition's index does not change.
	OpExpireDelay Op = 18
	// OpAdvance raises the indexes of the partition and of its catalog above Index (advance.go).
	OpAdvance Op = 19
	// OpIdle starts, stops or advances the idle timers of sessions (idle.go). The partition's index does not change.
	OpIdle Op = 20

	maxOp = OpIdle
)

// String is the operation's name in messages.
func (o Op) String() string {
	names := [...]string{OpPut: "put", OpDelete: "delete", OpDeleteTree: "delete-tree",
		OpCAS: "cas", OpDeleteCAS: "delete-cas", OpSettings: "settings", OpBarrier: "barrier", OpLevel: "level",
		OpLoad: "load", OpSwitch: "switch", OpSession: "session", OpEndSession: "end-session", OpLock: "lock", OpUnlock: "unlock", OpTxn: "txn", OpCatalog: "catalog", OpObjects: "objects",
		OpExpireDelay: "expire-delay", OpAdvance: "advance", OpIdle: "idle"}
	if int(o) < len(names) && names[o] != "" {
		return names[o]
	}
	return fmt.Sprintf("op(%d)", byte(o))
}

// ID names one command for good, so that a retry can be told from a new
// command. The zero ID (Origin 0) is never deduplicated.
type ID struct {
	// Origin is the node process that made the command: random, not 0.
	Origin uint64
	// Seq counts the origin's commands; it starts at 1 and only grows.
	Seq uint64
	// Floor is the lowest Seq that the origin may still retry. Results below
	// it are forgotten.
	Floor uint64
}

// Command is one change. Which fields count depends on Op.
type Command struct {
	ID       ID
	Op       Op
	Key      string
	Value    []byte
	Flags    uint64
	Index    uint64             // compared by OpCAS and OpDeleteCAS; the level of OpLevel; keys of OpLoad and OpSwitch
	Settings map[string]*string // of OpSettings; nil resets to the default
	Session  string             // of OpLock and OpUnlock: the session's ID
}

// Validate says why a node should not accept the command from a client.
func (c *Command) Validate() error {
	switch {
	case c.Op == 0 || c.Op > maxOp:
		return fmt.Errorf("%w: unknown operation %v", ErrInvalid, c.Op)
	case len(c.Key) > MaxKeyBytes:
		return fmt.Errorf("%w: the key is %d bytes long, the limit is %d: use a shorter key", ErrInvalid, len(c.Key), MaxKeyBytes)
	case c.Op == OpLoad:
		return c.validateLoad()
	case c.Op == OpAdvance:
		return c.validateAdvance()
	case c.Op == OpIdle:
		return c.validateIdle()
	case c.Op.hasTxn():
		return c.validateTxn()
	case c.Op == OpSession:
		return c.validateSession()
	case len(c.Value) > MaxValueBytes:
		return fmt.Errorf("%w: the value has %d bytes, the limit is %d: split it over several keys", ErrInvalid, len(c.Value), MaxValueBytes)
	case c.Key == "" && (c.Op == OpPut || c.Op == OpDelete || c.Op == OpCAS || c.Op == OpDeleteCAS || c.Op >= OpEndSession):
		return fmt.Errorf("%w: a %v needs a key", ErrInvalid, c.Op)
	case c.Op == OpSettings && len(c.Settings) == 0:
		return fmt.Errorf("%w: the settings change is empty", ErrInvalid)
	case c.Op == OpLevel && (c.Index < FirstLevel || c.Index > LatestLevel()):
		return fmt.Errorf("%w: unknown level %d, this binary supports %d to %d", ErrInvalid, c.Index, FirstLevel, LatestLevel())
	}
	return nil
}
