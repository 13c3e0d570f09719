// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"errors"
	"fmt"
)

// Limits on what a client may store. Validate checks them, but the state machine does not, so that a lower limit in a
// later version cannot make replicas disagree about an old entry.
const (
	// MaxKeyBytes is the maximum length of a key. Consul limits keys only by the length of a URL. Here a key is
	// repeated in log entries, snapshots and list responses, so it must be small compared with a value.
	MaxKeyBytes = 512
	// MaxValueBytes is the largest value, Consul's default for kv_max_value_size.
	MaxValueBytes = 512 << 10
)

// Errors that are wrapped by the errors of decoding and applying.
var (
	// ErrCorrupt means that the bytes are not a valid encoding.
	ErrCorrupt = errors.New("corrupt encoding")
	// ErrVersion means that a format or operation comes from a newer version of Holdfast.
	ErrVersion = errors.New("written by a newer version")
	// ErrInvalid means that Validate rejected a command.
	ErrInvalid = errors.New("invalid command")
	// ErrStopped means that an entry could not be applied, so no later entry may be applied either. The returned error
	// also wraps the cause.
	ErrStopped = errors.New("the state machine is stopped")
)

// Op is what a command does. The values are on disk: never renumber one.
type Op byte

const (
	// OpPut sets Key to Value and Flags.
	OpPut Op = 1
	// OpDelete removes Key. A missing key is not an error.
	OpDelete Op = 2
	// OpDeleteTree removes every key that starts with Key, all keys where it
	// is empty.
	OpDeleteTree Op = 3
	// OpCAS puts if Key's ModifyIndex is Index, or if Index is 0 and the key does not exist.
	OpCAS Op = 4
	// OpDeleteCAS deletes if Key's ModifyIndex is Index. As in Consul, a key
	// that is already gone is a success.
	OpDeleteCAS Op = 5
	// OpSettings atomically applies the changes in Settings to the cluster settings.
	OpSettings Op = 6
	// OpBarrier changes nothing. Its result confirms that all earlier entries are applied.
	OpBarrier Op = 7
	// OpLevel raises the partition's level to Index. Nothing visible to clients changes, so the partition's index does
	// not advance, except from 0 to 1.
	OpLevel Op = 8
	// OpLoad adds the exported keys in Value to the load named Key. Index is the number of keys sent before. If it is
	// 0, a new load replaces any other.
	OpLoad Op = 9
	// OpSwitch replaces all keys with the load named Key, if the load has Index keys and the checksum in Value.
	// Otherwise it discards the load and leaves the keys unchanged.
	OpSwitch Op = 10
	// OpSession creates the session with the ID Key and the definition in Value (see NewSession). The result is not OK
	// if the ID exists.
	OpSession Op = 11
	// OpEndSession invalidates the session Key, and releases or deletes the keys that it holds.
	OpEndSession Op = 12
	// OpLock puts Key and locks it for Session, unless another session holds it.
	OpLock Op = 13
	// OpUnlock puts Key and releases its lock, if Session holds it.
	OpUnlock Op = 14
	// OpTxn atomically applies the operations in Value (see AppendTxn). The result's message is an encoded TxnResult.
	OpTxn Op = 15
	// OpCatalog is like OpTxn, but also permits operations on nodes, services and checks. The partition's index
	// advances only if keys or sessions are involved. The result's message is empty if there are no entries or errors.
	OpCatalog Op = 16
	// OpObjects is like OpCatalog, but also permits operations on objects (object.go).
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

// An ID uniquely identifies a command, which distinguishes a retry from a new command. A command with Origin 0 is never
// deduplicated.
type ID struct {
	// Origin is a random, nonzero number that identifies the process that created the command.
	Origin uint64
	// Seq counts the origin's commands; it starts at 1 and only grows.
	Seq uint64
	// Floor is the lowest Seq that the origin may still retry. Results below
	// it are forgotten.
	Floor uint64
}

// A Command is one change to the state. Op determines which fields are used.
type Command struct {
	ID       ID
	Op       Op
	Key      string
	Value    []byte
	Flags    uint64
	Index    uint64             // the ModifyIndex for OpCAS and OpDeleteCAS, the level for OpLevel, the key count for OpLoad and OpSwitch
	Settings map[string]*string // for OpSettings; a nil value resets to the default
	Session  string             // the session ID for OpLock and OpUnlock
}

// Validate returns an error if a node must not accept the command from a client.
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
