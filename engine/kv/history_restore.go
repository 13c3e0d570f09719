// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/undo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
)

// OpRestoreKeys is for partitions below level 16, which lack OpRevert. Each replica takes the values from its history. Its
// value, and the message of its result if it succeeds, are:
//
//	uv time │ uv n │ str omitted prefix …
//	uv created │ uv changed │ uv deleted │ uv a time at which the keys were as before the restore

// MaxExcept limits the prefixes that a restore omits.
const MaxExcept = 256

// A RestorePoint is the state of some keys at a time.
type RestorePoint struct {
	Keys KeySpan
	// Except has the prefixes of the keys that stay as they are.
	Except []string
	At     time.Time
}

func (p *RestorePoint) query() undo.Query {
	return undo.Query{Span: p.Keys, Except: p.Except, At: micros(p.At)}
}

// RestoreKeys returns the command that atomically returns keys to a point. It is refused if a key that it would write or delete
// is locked or has changed after index, or if the history has a gap.
func RestoreKeys(p RestorePoint, index uint64) Command {
	value := undo.AppendStrings(binary.AppendUvarint(nil, micros(p.At)), p.Except)
	return Command{Op: OpRestoreKeys, Key: p.Keys.Key, Flags: flagsOfSpan(p.Keys), Index: index, Value: value}
}

// RestorePoint returns the point of an OpRestoreKeys.
func (c *Command) RestorePoint() (RestorePoint, error) {
	f := frame{key: []byte(c.Key), flags: c.Flags, value: c.Value}
	return f.restorePoint()
}

func (f *frame) restorePoint() (RestorePoint, error) {
	r := wire.Reader{Rest: f.value}
	p := RestorePoint{Keys: f.span(), At: timeOf(r.Uvarint()), Except: undo.ReadStrings(&r)}
	if r.Failed || len(r.Rest) > 0 {
		return p, fmt.Errorf("%w: malformed restore of keys", ErrCorrupt)
	}
	return p, nil
}

func checkRestorePoint(value []byte) error {
	_, err := (&frame{value: value}).restorePoint()
	return err
}

func (c *Command) validateRestoreKeys() error {
	p, err := c.RestorePoint()
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	case len(p.Except) > MaxExcept:
		return fmt.Errorf("%w: a restore omits %d prefixes, the limit is %d", ErrInvalid, len(p.Except), MaxExcept)
	}
	return c.validateValue()
}

// A GapCause is why a history lacks changes.
type GapCause = undo.Cause

// The causes of a gap.
const (
	GapNotStarted = undo.NotStarted // the time precedes HistoryUsage.Start
	GapEvicted    = undo.Evicted
	GapPurged     = undo.Purged
	GapExcluded   = undo.Excluded
)

// A Gap is a part of the requested keys whose state at the requested time is unknown.
type Gap struct {
	Keys  KeySpan
	Cause GapCause
}

// Gaps returns what keeps an enabled history from giving the exact state at a point. If there are gaps, earliest is the first later
// time without any, or zero if there is no such time.
func (h History) Gaps(p RestorePoint, pace Pace) (gaps []Gap, earliest time.Time) {
	if !h.Enabled() {
		return nil, time.Time{}
	}
	for _, g := range h.v.history.Gaps(p.query()) {
		gaps = append(gaps, Gap{g.Span, g.Cause})
	}
	if len(gaps) == 0 {
		return nil, time.Time{}
	}
	if at := h.v.history.Earliest(p.query(), pace); at != undo.Never {
		earliest = timeOf(at)
	}
	return gaps, earliest
}

// A Difference is a key whose value or flags differ between the current state and a RestorePoint. A nil version means that the key
// does not exist.
type Difference struct {
	Key           string
	Current, Past *Version
}

// Growth returns by how much a restore of the key changes StateMachine.PrefixBytes.
func (d *Difference) Growth() (bytes int64) {
	if d.Past != nil {
		bytes += btree.ItemBytes(d.Past.Key, d.Past.Value)
	}
	if d.Current != nil {
		bytes -= btree.ItemBytes(d.Current.Key, d.Current.Value)
	}
	return bytes
}

// Differences returns what a restore would change, in the order of the keys. ok is false if the history is disabled or has a gap.
func (h History) Differences(p RestorePoint, pace Pace) (all []Difference, ok bool) {
	q := p.query()
	if !h.Enabled() || len(h.v.history.Gaps(q)) > 0 {
		return nil, false
	}
	return h.differences(q, pace), true
}

func (h History) differences(q undo.Query, pace Pace) (all []Difference) {
	for _, past := range h.v.history.Undo(q, &h.v.tree, pace) {
		if !pace() {
			break
		}
		it, exists := h.v.tree.Get([]byte(past.Key))
		switch was := past.Version; {
		case !exists && was != nil:
			all = append(all, Difference{Key: past.Key, Past: was})
		case exists && (was == nil || was.Flags != it.Flags || !bytes.Equal(was.Value, it.Value)):
			all = append(all, Difference{Key: past.Key, Current: new(h.v.version(it)), Past: was})
		}
	}
	return all
}

// TooLargeToUndo reports whether the history certainly has no room for what a restore of its Differences replaces.
func (h History) TooLargeToUndo(all []Difference) bool {
	if h.Enabled() && h.Level() >= revertLevel && len(firstPart(all)) < len(all) {
		return h.BatchTooLarge(Replaced(all))
	}
	var writes, deletions, growth int64
	for i := range all {
		d := &all[i]
		growth += d.Growth()
		switch {
		case d.Past == nil:
			deletions += undo.MinBytes(d.Current)
		case d.Current == nil:
			writes += undo.MinBytes(&Version{Key: d.Past.Key})
		default:
			writes += undo.MinBytes(d.Current)
		}
	}
	return h.Enabled() && h.v.history.Exceeds(writes, deletions, h.v.bytes+growth)
}

// Unpaced is the Pace of a read that runs to its end.
func Unpaced() bool { return true }

func restoreGrows(v *state, f frame) bool {
	p, _ := f.restorePoint() // decode has validated it
	all, _ := History{v}.Differences(p, Unpaced)
	var growth int64
	for i := range all {
		growth += all[i].Growth()
	}
	return growth > 0
}

// restoreKeys applies OpRestoreKeys.
func (t *txn) restoreKeys(f *frame, res *Result) {
	p, _ := f.restorePoint() // decode has validated it
	all, ok := History{&t.state}.Differences(p, Unpaced)
	if !ok {
		res.OK, res.Code = false, CodeNoHistory
		return
	}
	if code, key := (History{&t.state}).Obstacle(all, f.index, Unpaced); code != CodeOK {
		res.OK, res.Code, res.Message = false, code, key
		return
	}
	var created, changed, deleted uint64
	for _, d := range all {
		switch {
		case d.Past == nil:
			deleted++
			t.deleteAs(undo.RestoreDelete, d.Current.Key)
			continue
		case d.Current == nil:
			created++
		default:
			changed++
		}
		t.write(undo.RestoreSet, btree.Item{Key: d.Past.Key, Value: d.Past.Value, Flags: d.Past.Flags})
	}
	var message []byte
	for _, n := range []uint64{created, changed, deleted, max(t.history.Clock()+1, t.now) - 1} {
		message = binary.AppendUvarint(message, n)
	}
	res.Message = string(message)
}

// obstacle returns why a restore that was planned at an index must not touch a key, or CodeOK.
func (v *state) obstacle(d *Difference, index uint64) ResultCode {
	switch now := d.Current; {
	case now == nil && v.stone.lastCovering(d.Key) > index, now != nil && now.Modify > index:
		return CodeChanged
	case now != nil && now.Locked:
		return CodeLocked
	}
	return CodeOK
}

// Restored is the outcome of an OpRestoreKeys that has succeeded.
type Restored struct {
	Created, Changed, Deleted uint64
	// Before is a time to which the keys can be restored to undo this restore.
	Before time.Time
}

// DecodeRestored decodes the message of such a result.
func DecodeRestored(message string) (Restored, error) {
	r := wire.Reader{Rest: []byte(message)}
	done := Restored{Created: r.Uvarint(), Changed: r.Uvarint(), Deleted: r.Uvarint(), Before: timeOf(r.Uvarint())}
	if r.Failed || len(r.Rest) > 0 {
		return Restored{}, fmt.Errorf("%w: malformed result of a restore of keys", ErrCorrupt)
	}
	return done, nil
}
