// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/undo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// A log entry is a batch: a header followed by commands, oldest first. Each command is length-prefixed, so that it can
// be moved from a forwarded request into a batch without being decoded.
//
//	batch    0        2         3
//	        ┌────────┬─────────┬───────────┬───────────┬───
//	        │ "HK"   │ version │ command   │ command   │ …
//	        └────────┴─────────┴───────────┴───────────┴───
//
//	command ┌────────┬────┬───────────┬──────┬───────┬───────┬───────┬─────┬───────┬──────────┐
//	        │ length │ op │ origin    │ seq  │ floor │ flags │ index │ key │ value │ more     │
//	        │ uv     │ 1  │ 8, little │ uv   │ uv    │ uv    │ uv    │ str │ str   │          │
//	        └────────┴────┴───────────┴──────┴───────┴───────┴───────┴─────┴───────┴──────────┘
//	                 └ length counts from here
//
// uv is an unsigned varint, and str is a uv length followed by that many bytes. The field "more" exists for three
// operations. For OpLock and OpUnlock it is str session. For OpSettings it is uv count and then, for each setting in
// name order: str name, one byte (0 null, 1 set), and str value if set.
//
// From level 12, the highest bit of op is Command.KeepUnchanged.
//
// From level 14, and only while the history is enabled, a command may end with str accessor │ str node, which are not both
// empty. A batch then has version 2, which is followed by 8 bytes: the leader's time in microseconds, little-endian.
//
// From level 16, str description │ str address may follow, and a command may have an author without a history (author.go).
// From level 18, str run may follow those, and a batch has version 2 without a history too (lock_time.go).
//
// A batch has no checksum, because the log stores have their own.
const (
	batchMagic   = "HK"
	batchVersion = 1
	batchHeader  = len(batchMagic) + 1

	timedBatchVersion = 2
	timedBatchHeader  = batchHeader + 8

	keepUnchangedBit = 0x80

	// maxSeq keeps arithmetic on sequence numbers from overflowing.
	maxSeq = 1<<63 - 1
)

// AppendBatchHeader appends the header of a batch. The caller appends encoded commands after it.
func AppendBatchHeader(dst []byte) []byte {
	return append(append(dst, batchMagic...), batchVersion)
}

// AppendHeader is like AppendBatchHeader, but leaves space for StampBatch if the state needs the time of an entry.
func (m *StateMachine) AppendHeader(dst []byte) []byte {
	if v := m.state.Load(); v.history == nil && v.level < lockTimeLevel {
		return AppendBatchHeader(dst)
	}
	return binary.LittleEndian.AppendUint64(append(append(dst, batchMagic...), timedBatchVersion), 0)
}

// StampBatch sets the time of a batch, if its header has space for one.
func StampBatch(entry []byte, now time.Time) {
	if entry[len(batchMagic)] == timedBatchVersion {
		binary.LittleEndian.PutUint64(entry[batchHeader:], micros(now))
	}
}

// batchTime returns the time of a batch with a valid header, or 0.
func batchTime(entry []byte) uint64 {
	if entry[len(batchMagic)] != timedBatchVersion {
		return 0
	}
	return binary.LittleEndian.Uint64(entry[batchHeader:])
}

// AppendBatch encodes a whole batch.
func AppendBatch(dst []byte, cmds ...Command) []byte {
	dst = AppendBatchHeader(dst)
	for i := range cmds {
		dst = AppendCommand(dst, &cmds[i])
	}
	return dst
}

// Size is the number of bytes that AppendCommand appends.
func (c *Command) Size() int {
	n := c.bodySize()
	return wire.UvarintLen(uint64(n)) + n
}

func (c *Command) bodySize() int {
	n := 1 + 8 + wire.UvarintLen(c.ID.Seq) + wire.UvarintLen(c.ID.Floor) + wire.UvarintLen(c.Flags) +
		wire.UvarintLen(c.Index) + wire.StringLen(len(c.Key)) + wire.StringLen(len(c.Value))
	if c.Op == OpSettings {
		n += wire.UvarintLen(uint64(len(c.Settings)))
		for name, v := range c.Settings {
			n += wire.StringLen(len(name)) + 1
			if v != nil {
				n += wire.StringLen(len(*v))
			}
		}
	}
	if c.Op.hasSession() {
		n += wire.StringLen(len(c.Session))
	}
	if c.Author != (Author{}) {
		n += undo.AuthorLen(&c.Author)
	}
	return n
}

// hasSession reports whether commands with this operation have a Session field.
func (o Op) hasSession() bool { return o == OpLock || o == OpUnlock }

// AppendCommand appends the command's batch encoding to dst.
func AppendCommand(dst []byte, c *Command) []byte {
	n := c.bodySize()
	dst = slices.Grow(dst, binary.MaxVarintLen64+n)
	dst = binary.AppendUvarint(dst, uint64(n))
	op := byte(c.Op)
	if c.KeepUnchanged {
		op |= keepUnchangedBit
	}
	dst = append(dst, op)
	dst = binary.LittleEndian.AppendUint64(dst, c.ID.Origin)
	dst = binary.AppendUvarint(dst, c.ID.Seq)
	dst = binary.AppendUvarint(dst, c.ID.Floor)
	dst = binary.AppendUvarint(dst, c.Flags)
	dst = binary.AppendUvarint(dst, c.Index)
	dst = wire.AppendString(dst, c.Key)
	dst = wire.AppendString(dst, c.Value)
	if c.Op.hasSession() {
		dst = wire.AppendString(dst, c.Session)
	}
	if c.Op == OpSettings {
		dst = binary.AppendUvarint(dst, uint64(len(c.Settings)))
		for _, name := range slices.Sorted(maps.Keys(c.Settings)) {
			dst = wire.AppendString(dst, name)
			if v := c.Settings[name]; v == nil {
				dst = append(dst, 0)
			} else {
				dst = wire.AppendString(append(dst, 1), *v)
			}
		}
	}
	if c.Author != (Author{}) {
		dst = undo.AppendAuthor(dst, &c.Author)
	}
	return dst
}

// DecodeCommand decodes the first command of b and returns what follows it.
// The value aliases b.
func DecodeCommand(b []byte) (Command, []byte, error) {
	var f frame
	rest, err := f.decode(b)
	if err != nil {
		return Command{}, nil, err
	}
	return f.command(), rest, nil
}

// DecodeBatch decodes a log entry. Values alias it.
func DecodeBatch(entry []byte) ([]Command, error) {
	b, err := batchBody(entry)
	if err != nil {
		return nil, err
	}
	var cmds []Command
	for len(b) > 0 {
		var c Command
		if c, b, err = DecodeCommand(b); err != nil {
			return nil, fmt.Errorf("command %d of the batch: %w", len(cmds), err)
		}
		cmds = append(cmds, c)
	}
	return cmds, nil
}

// batchBody checks the header and returns the encoded commands after it.
func batchBody(entry []byte) ([]byte, error) {
	switch {
	case len(entry) < batchHeader || string(entry[:len(batchMagic)]) != batchMagic:
		return nil, fmt.Errorf("%w: a log entry of %d bytes does not start with %q", ErrCorrupt, len(entry), batchMagic)
	case entry[len(batchMagic)] == batchVersion:
		return entry[batchHeader:], nil
	case entry[len(batchMagic)] != timedBatchVersion:
		return nil, fmt.Errorf("%w: batch version %d, but this binary supports %d", ErrVersion, entry[len(batchMagic)], timedBatchVersion)
	case len(entry) < timedBatchHeader:
		return nil, fmt.Errorf("%w: a log entry of %d bytes ends within its time", ErrCorrupt, len(entry))
	}
	return entry[timedBatchHeader:], nil
}

// A frame is a decoded command whose fields alias the log entry, so that applying it copies only the key and the value,
// once.
type frame struct {
	id           ID
	op           Op
	flags, index uint64
	key, value   []byte
	session      []byte
	settings     map[string]*string
	keys         bool // the transaction has an operation on keys

	keepUnchanged bool
	author        undo.EncodedAuthor
}

// decode fills every field from the first command of b, returning the rest.
func (f *frame) decode(b []byte) ([]byte, error) {
	outer := wire.Reader{Rest: b}
	r := wire.Reader{Rest: outer.Bytes()}
	if outer.Failed {
		return nil, fmt.Errorf("%w: truncated command", ErrCorrupt)
	}
	op := r.Byte()
	f.op = Op(op &^ keepUnchangedBit)
	f.keepUnchanged = op&keepUnchangedBit != 0
	if !r.Failed && !f.op.known() {
		return nil, fmt.Errorf("%w: unknown operation %d", ErrVersion, op)
	}
	f.id.Origin = r.Uint64()
	f.id.Seq = r.Uvarint()
	if f.id.Seq > maxSeq {
		r.Fail()
	}
	f.id.Floor = r.Uvarint()
	f.flags = r.Uvarint()
	f.index = r.Uvarint()
	if f.op == OpLevel && f.index > LatestLevel() {
		return nil, fmt.Errorf("%w: the cluster uses format level %d, but this binary supports %d", ErrVersion, f.index, LatestLevel())
	}
	f.key = r.Bytes()
	f.value = r.Bytes()
	f.settings, f.session = nil, nil
	switch {
	case f.op == OpSettings:
		f.settings = readSettings(&r)
	case f.op.hasSession():
		f.session = r.Bytes()
	case f.op.hasTxn():
		_, keys, err := checkTxn(f.value, f.op.lastVerb())
		if err != nil {
			return nil, err
		}
		f.keys = keys
	case opDefs[f.op].checkValue != nil:
		if err := opDefs[f.op].checkValue(f.value); err != nil {
			return nil, err
		}
	}
	f.author = undo.EncodedAuthor{}
	if len(r.Rest) > 0 {
		f.author = undo.ReadAuthor(&r)
	}
	if r.Failed || len(r.Rest) != 0 {
		return nil, fmt.Errorf("%w: malformed command of %d bytes", ErrCorrupt, len(b)-len(outer.Rest))
	}
	return outer.Rest, nil
}

func (f *frame) command() Command {
	c := Command{ID: f.id, Op: f.op, Key: string(f.key), Flags: f.flags, Index: f.index, Settings: f.settings, Session: string(f.session)}
	c.KeepUnchanged = f.keepUnchanged
	c.Author = f.author.Decode()
	if len(f.value) > 0 {
		c.Value = f.value
	}
	return c
}

// readSettings reads a map of settings. The names must be sorted and unique.
func readSettings(r *wire.Reader) map[string]*string {
	n := r.Count(2)
	m := make(map[string]*string, n)
	last := ""
	for i := range n {
		name := string(r.Bytes())
		if i > 0 && name <= last {
			r.Failed = true
			return nil
		}
		last = name
		switch r.Byte() {
		case 0:
			m[name] = nil
		case 1:
			v := string(r.Bytes())
			m[name] = &v
		default:
			r.Failed = true
			return nil
		}
	}
	return m
}

// CheckCommand returns an error unless b is exactly one encoded command. The leader calls it before it appends bytes
// from the network to the log, where a malformed command would stop every replica. It does not copy b.
func CheckCommand(b []byte) error {
	var f frame
	rest, err := f.decode(b)
	if err == nil && len(rest) != 0 {
		err = fmt.Errorf("%w: %d bytes follow the command", ErrCorrupt, len(rest))
	}
	return err
}

// PartsOf returns the operation, key and value of an encoded command. They alias b. op is 0 if b is malformed.
func PartsOf(b []byte) (op Op, key, value []byte) {
	var f frame
	if _, err := f.decode(b); err != nil {
		return 0, nil, nil
	}
	return f.op, f.key, f.value
}

// OpOf returns the operation of an encoded command, or 0 if b is empty or truncated.
func OpOf(b []byte) Op {
	r := wire.Reader{Rest: b}
	r.Rest = r.Bytes()
	return Op(r.Byte() &^ keepUnchangedBit)
}

// Effect is what a log entry may do when it is applied.
type Effect struct {
	ChangesSettings bool
	ChangesACLs     bool // tokens, policies, roles or ACL settings
	EnablesACLs     bool
}

// EffectOf inspects a log entry. One that does not decode is never applied, and has no effect.
func EffectOf(entry []byte) Effect {
	b, err := batchBody(entry)
	if err != nil {
		return Effect{}
	}
	var e Effect
	var f frame
	for len(b) > 0 {
		if b, err = f.decode(b); err != nil {
			return Effect{}
		}
		e.ChangesACLs = e.ChangesACLs || f.op == OpObjects || f.op == OpSwitch
		for name, value := range f.settings {
			e.ChangesSettings = true
			e.ChangesACLs = e.ChangesACLs || strings.HasPrefix(name, settings.ACLPrefix) && !settings.IsAuthority(name)
			e.EnablesACLs = e.EnablesACLs || name == settings.ACL && value != nil && *value == "true"
		}
	}
	return e
}
