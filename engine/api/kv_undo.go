// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
)

const (
	kvUndoPath = "/v1/kv-undo/"
	kvEditPath = "/v1/kv-edit/"
)

// ErrNoKVUndo means that the node has no routes to undo or edit keys.
var ErrNoKVUndo = errors.New("the node cannot undo a change")

// A KVUndo selects a change, or the part of it that is within some keys. An empty Key selects all of it.
type KVUndo struct {
	Change ChangeID
	KVKeys
}

func (u *KVUndo) query(page Page) url.Values {
	q := u.KVKeys.query(page)
	q.Set("change", u.Change.String())
	return q
}

// A KVSkipReason is why an undo or a restore leaves a key as it is.
type KVSkipReason string

// The reasons.
const (
	KVSkipWritten   KVSkipReason = "written-since"
	KVSkipSession   KVSkipReason = "session"   // a session held the key, or holds it now
	KVSkipUncertain KVSkipReason = "uncertain" // it may have been written since, or its earlier state is unknown
	KVSkipExcepted  KVSkipReason = "excepted"  // by the request
)

// A KVSkip is a key that differs from its earlier state, and stays as it is.
type KVSkip struct {
	Key    string
	Reason KVSkipReason
}

// KVOmitted is what an undo or a restore does not change. Its lists have at most 10,000 elements, and only those that the token
// may write.
type KVOmitted struct {
	// Skipped counts the keys that Skips would list without those limits.
	Skipped int
	Skips   []KVSkip `json:",omitempty"`
	// Unchanged counts the keys of a change that already are as they were before it.
	Unchanged int
	// Unrecorded counts the keys and prefixes that the change may have affected, and whose earlier state the history lacks.
	Unrecorded     int
	UnrecordedKeys []KVKeys `json:",omitempty"`
}

// DiffUndo returns what Undo would do now. Its At is the time of the change, if the history has that. It fails with status 409 if
// there is no trace of the change. It requires operator read permission, and write permission on the keys that it would change,
// or on all selected keys if Key is set.
func (c *Client) DiffUndo(ctx context.Context, u KVUndo, page Page) (diff KVDiff, err error) {
	err = c.callUndo(ctx, request{method: http.MethodGet, path: kvUndoPath + u.Key, query: u.query(page)}, &diff)
	return diff, err
}

// Undo atomically returns the keys of a change to their state before it. It skips those that have another value now, and those of
// sessions, so it is safe to repeat. It needs format level 16, and takes some seconds for a million keys.
func (c *Client) Undo(ctx context.Context, u KVUndo) (done KVRestored, err error) {
	err = c.callUndo(ctx, request{method: http.MethodPut, path: kvUndoPath + u.Key, query: u.query(Page{})}, &done)
	return done, err
}

// KVForecast is what would follow from the recursive deletion of a prefix.
type KVForecast struct {
	// Final means that the history is disabled, excludes some of the keys, or is too small for them.
	Final bool
}

// ForecastDeletion changes nothing. It requires write permission on the prefix.
func (c *Client) ForecastDeletion(ctx context.Context, prefix, partition string) (f KVForecast, err error) {
	q := KVKeys{Recurse: true, Partition: partition}.query(Page{})
	q.Set("forecast", "")
	err = c.callUndo(ctx, request{method: http.MethodGet, path: kvUndoPath + prefix, query: q}, &f)
	return f, err
}

// KVReplaced is the size of what some edits replace.
type KVReplaced struct {
	// Bytes is that of the edited keys now, and Growth what the edits add, both as quotas count them. kv.Replaced computes them.
	Bytes, Growth int64
	Deletes       bool
}

// ForecastEdits returns whether edits under a prefix are too large for the history. It is otherwise like ForecastDeletion.
func (c *Client) ForecastEdits(ctx context.Context, prefix, partition string, size KVReplaced) (f KVForecast, err error) {
	encoded, _ := json.Marshal(size) // numbers only
	q := KVKeys{Recurse: true, Partition: partition}.query(Page{})
	q.Set("forecast", "")
	q.Set("replaced", string(encoded))
	err = c.callUndo(ctx, request{method: http.MethodGet, path: kvUndoPath + prefix, query: q}, &f)
	return f, err
}

// A KVEdit gives a key an earlier state. Version is nil to delete it.
type KVEdit struct {
	Key     string
	Version *KVVersion
}

// KVEdits is one request of a restore or an undo whose values the client supplies, as from a backup.
type KVEdits struct {
	// Index is that of the state with which the client has compared them. Keys that have changed since, or are locked, are skipped.
	Index uint64
	// Strict refuses all edits instead, and also if another key of the request has changed.
	Strict bool
	// Edits has up to 1,024 keys in order, with 1 MiB in all.
	Edits []KVEdit
	// Stage is empty if these are all. Otherwise it is a random name that the requests share, Offset counts the earlier edits, and
	// a last request without edits applies all atomically.
	Stage  string
	Offset uint64
	// StagedAt is required in that last request. It is the Index in the response to the previous one.
	StagedAt uint64
}

// EditKeys sends edits of the keys that a point selects. Its At is the time of their source. It requires the permissions of Undo.
func (c *Client) EditKeys(ctx context.Context, p KVRestorePoint, edits KVEdits) (done KVRestored, err error) {
	body, err := json.Marshal(edits)
	if err != nil {
		return done, err
	}
	err = c.callUndo(ctx, request{method: http.MethodPut, path: kvEditPath + p.Key, query: p.query(Page{}), body: body}, &done)
	return done, err
}

func (c *Client) callUndo(ctx context.Context, r request, out any) error {
	err := c.callHistory(ctx, r, out)
	if errors.Is(err, ErrNoKVHistory) {
		return ErrNoKVUndo
	}
	return err
}
