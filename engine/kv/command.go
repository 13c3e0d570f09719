// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"errors"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// Limits on what a client may store. Validate checks them, but the state machine does not, so that a lower limit in a
// later version cannot make replicas disagree about an old entry.
const (
	// MaxKeyBytes is the maximum length of a key. Consul limits keys only by the length of a URL. Here a key is
	// repeated in log entries, snapshots and list responses, so it must be small compared with a value.
	MaxKeyBytes = 512
	// MaxValueBytes is the largest value that every level accepts, and Consul's default for kv_max_value_size.
	MaxValueBytes = 512 << 10
	// LargestValueBytes is the largest value from level 11.
	LargestValueBytes = 1 << 20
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

// An opDef is the declaration of an operation in opDefs. Only name, level and apply are required.
//
// The functions must not call anything that reads opDefs, such as Op.Level, because that is an initialization cycle.
type opDef struct {
	name  string
	level uint64 // the lowest level at which it may be written
	index indexMode
	// apply executes a command. The result is OK unless apply changes it.
	apply func(*txn, *frame, *Result)

	// needsKey makes Command.Validate reject an empty key.
	needsKey bool
	// validate replaces validateValue in Command.Validate.
	validate func(*Command) error
	// checkValue rejects a malformed value when the command is decoded, so that apply never sees one.
	checkValue func([]byte) error

	// addsData implements StateMachine.AddsData. If it is nil, every command adds data. The frame is passed by value,
	// because a pointer would cost an allocation for each command.
	addsData func(*state, frame) bool
	// grows implements StateMachine.Grows. If it is nil, addsData decides.
	grows func(*state, frame) bool
}

// An indexMode is how an operation affects the partition's index.
type indexMode byte

const (
	indexAdvances  indexMode = iota // the index advances by one before the command is applied
	indexIfKeys                     // the index advances only if the transaction involves keys or sessions
	indexUnmanaged                  // the index stays as it is, unless the apply function sets it
)

// known reports whether this binary supports the operation.
func (o Op) known() bool { return o != 0 && o <= maxOp }

// String is the operation's name in messages.
func (o Op) String() string {
	if o.known() {
		return opDefs[o].name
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
	Flags    uint64             // of a key; for OpCatalog, see At
	Index    uint64             // the ModifyIndex for OpCAS and OpDeleteCAS, the level for OpLevel, the key count for OpLoad and OpSwitch
	Settings map[string]*string // for OpSettings; a nil value resets to the default
	Session  string             // the session ID for OpLock and OpUnlock
	// KeepUnchanged leaves a key and its ModifyIndex alone if the command would change neither its value, its flags nor its
	// lock. It needs level 12. See With.
	KeepUnchanged bool
	// AlwaysWrite exempts the command from the setting that With turns into KeepUnchanged. It is not encoded.
	AlwaysWrite bool
	// Author is recorded with the keys that the command changes. StateMachine.AuthorFor returns what it may be.
	Author Author
}

// With returns the command as the cluster's settings require it for a partition at a level. Only the partition "default" has
// the settings, and the logs of two partitions have no common order, so the command itself must carry their effect.
func (c Command) With(s Settings, level uint64) Command {
	writesKeys := c.Op == OpPut || c.Op == OpCAS || c.Op == OpLock || c.Op.hasTxn()
	c.KeepUnchanged = writesKeys && !c.AlwaysWrite && level >= watchLevel && s.Enabled(settings.KeepUnchangedIndex)
	if c.Op == OpSettings {
		c.Settings = s.explicitResets(c.Settings)
	}
	return c
}

// Validate returns an error if a node must not accept the command from a client.
func (c *Command) Validate() error {
	if !c.Op.known() {
		return fmt.Errorf("%w: unknown operation %v", ErrInvalid, c.Op)
	}
	switch def := &opDefs[c.Op]; {
	case len(c.Key) > MaxKeyBytes:
		return fmt.Errorf("%w: the key is %d bytes long, the limit is %d: use a shorter key", ErrInvalid, len(c.Key), MaxKeyBytes)
	case c.Key == "" && def.needsKey:
		return fmt.Errorf("%w: a %v needs a key", ErrInvalid, c.Op)
	case def.validate != nil:
		escaping := *c // passing c itself would move every caller's command to the heap
		return def.validate(&escaping)
	}
	return c.validateValue()
}

// ValidateAt is like Validate, but accepts the larger values that a partition at the level can store.
func (c *Command) ValidateAt(level uint64) error {
	if level < formatlevel.V11 || len(c.Value) <= MaxValueBytes || len(c.Key) > MaxKeyBytes {
		return c.Validate()
	}
	switch {
	case c.Op.hasTxn():
		return c.validateOps(LargestValueBytes)
	case c.Op == OpLoad:
		return c.validateChunk(maxLoadBytes + LargestValueBytes - MaxValueBytes)
	case c.Key != "" && (c.Op == OpPut || c.Op == OpCAS || c.Op.hasSession()):
		return c.validateSize(LargestValueBytes)
	}
	return c.Validate()
}

func (c *Command) validateValue() error { return c.validateSize(MaxValueBytes) }

func (c *Command) validateSize(limit int) error {
	if len(c.Value) > limit {
		return fmt.Errorf("%w: the value has %d bytes, the limit is %d: split it over several keys", ErrInvalid, len(c.Value), limit)
	}
	return nil
}
