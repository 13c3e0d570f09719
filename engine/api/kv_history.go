// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

const (
	kvHistoryPath = "/v1/kv-history/"
	kvRestorePath = "/v1/kv-restore/"
)

// ErrNoKVHistory means that the server has no routes for a history of keys.
var ErrNoKVHistory = errors.New("the server keeps no history of keys")

// KVHistoryStatus is the extent of a partition's history of keys.
type KVHistoryStatus struct {
	// Bytes estimates its memory, and LimitBytes is how much it may use now.
	Bytes      int64 `json:"bytes"`
	LimitBytes int64 `json:"limit_bytes"`
	// Since is the earliest time to which any key can be restored. Keys that change often may not reach that far.
	Since time.Time `json:"since"`
}

// A KVAction is what changed a key.
type KVAction string

// The actions.
const (
	KVSet            KVAction = "set"
	KVLock           KVAction = "lock"
	KVUnlock         KVAction = "unlock"
	KVDelete         KVAction = "delete"
	KVDeleteTree     KVAction = "delete-tree"
	KVSessionRelease KVAction = "session-release" // the session that held the key has ended
	KVSessionDelete  KVAction = "session-delete"
	KVRestoreSet     KVAction = "restore-set" // by Client.RestoreKeys
	KVRestoreDelete  KVAction = "restore-delete"
	KVSnapshot       KVAction = "snapshot-restore" // all keys were replaced
	KVRestoreMany    KVAction = "restore"          // a restore or an undo under a prefix that was too large for the history
)

// A KVVersion is a key as it was at some time.
type KVVersion struct {
	Value       []byte
	Flags       uint64
	ModifyIndex uint64
	// Locked means that a session held the key. A restore never acquires a lock.
	Locked bool `json:",omitempty"`
}

// A KVRevision is one change in the history.
type KVRevision struct {
	// Key is a prefix for KVDeleteTree, KVSnapshot and KVRestoreMany. Removed is then how many of the requested keys existed, or -1 if they were too
	// large to keep.
	Key     string
	Action  KVAction
	Removed int `json:",omitempty"`
	// Time is the leader's, in microseconds. A restore to Time includes the change, and one to UndoAt does not.
	Time, UndoAt time.Time
	Index        uint64
	// Accessor identifies the token, and is empty without ACLs. Node is the node that the client called. Both are empty for what the
	// cluster does on its own, such as the expiry of a session.
	Accessor, Node string
	// Description is the start of the token's description at that time, and Address is the client's. They need format level 16.
	Description, Address string `json:",omitempty"`
	// Before and After are set only in the history of one key. They are nil if the key did not exist, or if the history no longer has
	// that version.
	Before, After *KVVersion `json:",omitempty"`
	// Lines is their unified diff, if the request has ?lines.
	Lines string `json:",omitempty"`
}

// KVHistory is one page of changes.
type KVHistory struct {
	// Revisions are ordered from the newest to the oldest.
	Revisions []KVRevision
	// Since is as in KVHistoryStatus. Excluded means that a setting keeps the requested keys out of the history.
	Since    time.Time
	Excluded bool `json:",omitempty"`
	// Gaps describes where changes after Since may be missing, such as `a setting excludes the prefix "secrets/"`.
	Gaps []string `json:",omitempty"`
	// Next is the Page.After of the following page, or empty.
	Next string `json:",omitempty"`
	// CanUndo is always true. Without it, the command line and the console of the previous release offer no undo.
	CanUndo bool `json:",omitempty"`
	// LatestDeletion is set on request, unless there is none or its keys exist again. It spans the deletions of a whole run.
	LatestDeletion *KVUndo `json:",omitempty"`
	// Runs are the latest that have selected changes, the latest first. They are nil unless requested.
	// MoreRuns means that there are older ones.
	Runs     []KVRun `json:",omitzero"`
	MoreRuns bool    `json:",omitempty"`
}

// KVKeys selects one key, or all keys with a prefix.
type KVKeys struct {
	Key     string
	Recurse bool
	// Partition is "default" if it is empty.
	Partition string
}

func (k KVKeys) query(page Page) url.Values {
	q := url.Values{}
	if k.Recurse {
		q.Set("recurse", "")
	}
	if k.Partition != "" {
		q.Set("partition", k.Partition)
	}
	if page.Limit > 0 {
		q.Set("limit", strconv.Itoa(page.Limit))
	}
	if page.After != "" {
		q.Set("after", page.After)
	}
	return q
}

// KVHistoryQuery selects changes.
type KVHistoryQuery struct {
	KVKeys
	Page
	// Deletions omits the changes that do not remove keys.
	Deletions bool
	// Stale lets a server respond from its own state, also without a leader.
	Stale bool
	// LatestDeletion requests that field of the response.
	LatestDeletion bool
	// Runs requests up to that many runs.
	Runs int
	// Accessor omits the changes of other tokens than the one with that accessor ID. A page may then be short.
	Accessor string
}

// KVHistory returns recorded changes. It requires operator read permission, and write permission on the keys.
func (c *Client) KVHistory(ctx context.Context, o KVHistoryQuery) (history KVHistory, err error) {
	q := o.query(o.Page)
	if o.Deletions {
		q.Set("deletions", "")
	}
	if o.LatestDeletion {
		q.Set("latest-deletion", "")
	}
	if o.Runs > 0 {
		q.Set("runs", strconv.Itoa(o.Runs))
	}
	if o.Accessor != "" {
		q.Set("accessor", o.Accessor)
	}
	if o.Stale {
		q.Set("stale", "")
	}
	err = c.callHistory(ctx, request{method: http.MethodGet, path: kvHistoryPath + o.Key, query: q}, &history)
	return history, err
}

// PurgeKVHistory removes the history of keys. It requires operator write permission, and write permission on the keys.
func (c *Client) PurgeKVHistory(ctx context.Context, keys KVKeys) error {
	return c.callHistory(ctx, request{method: http.MethodDelete, path: kvHistoryPath + keys.Key, query: keys.query(Page{}), idempotent: true}, new(bool))
}

// KVPurged is the outcome of a purge.
type KVPurged struct {
	// Changes is how many changes of the keys the history had just before the purge.
	Changes int
	// Untouched is set if the request looks like a misspelling of other keys, which still have a history. If Changes
	// is also 0, the request has had no effect.
	Untouched *KVKeys `json:",omitempty"`
}

// PurgeKVHistoryWithOutcome is PurgeKVHistory, and also reports what it has removed.
func (c *Client) PurgeKVHistoryWithOutcome(ctx context.Context, keys KVKeys) (purged KVPurged, err error) {
	q := keys.query(Page{})
	q.Set("outcome", "")
	err = c.callHistory(ctx, request{method: http.MethodDelete, path: kvHistoryPath + keys.Key, query: q, idempotent: true}, &purged)
	return purged, err
}

// A KVRestorePoint is the state of keys at a time.
type KVRestorePoint struct {
	KVKeys
	// At is the time. If it is zero, the time is Ago before now, by the server's clock.
	At  time.Time
	Ago time.Duration
	// Except has the prefixes of the keys that stay as they are.
	Except []string
	// ExceptKeys has single keys that stay as they are.
	ExceptKeys []string
}

func (p *KVRestorePoint) query(page Page) url.Values {
	q := p.KVKeys.query(page)
	q["except"], q["except-key"] = p.Except, p.ExceptKeys
	q.Set("at", p.Ago.String())
	if !p.At.IsZero() {
		q.Set("at", p.At.UTC().Format(time.RFC3339Nano))
	}
	return q
}

// KVPast is one key at a time. Version is nil if the key did not exist.
type KVPast struct {
	At      time.Time
	Version *KVVersion
}

// GetAt returns the key of a point, which must not be a prefix. It fails with status 409 if the history does not cover the point,
// and requires the permissions of KVHistory.
func (c *Client) GetAt(ctx context.Context, p KVRestorePoint) (past KVPast, err error) {
	err = c.callHistory(ctx, request{method: http.MethodGet, path: kvHistoryPath + p.Key, query: p.query(Page{})}, &past)
	return past, err
}

// A KVDifference is a key that a restore would write or delete. A nil version means that the key does not exist.
type KVDifference struct {
	Key               string
	Current, Restored *KVVersion
	// Lines is their unified diff, if the request has ?lines.
	Lines string `json:",omitempty"`
}

// KVCounts are the numbers of keys that a restore creates, changes and deletes.
type KVCounts struct{ Created, Changed, Deleted int }

// Total returns the number of all affected keys.
func (c KVCounts) Total() int { return c.Created + c.Changed + c.Deleted }

// A KVDiff is what a restore or an undo would do. Only Differences is limited to a page.
type KVDiff struct {
	// At is the time of the restore point, and Index the state with which it was compared.
	At    time.Time
	Index uint64
	KVCounts
	// Locked counts the affected keys that a session holds, which prevent the restore. WereLocked counts those that a session held
	// at the restore point, and that return without their lock. From format level 16, those are skipped instead.
	Locked, WereLocked int
	// Differences are ordered by key. Next is the Page.After of the following page, or empty.
	Differences []KVDifference
	Next        string `json:",omitempty"`
	// LaterLosses is set in the first page. It has the first differences of the later ones that overwrite or delete a key.
	LaterLosses []KVDifference `json:",omitempty"`
	// Final means that the history has no room for what the restore replaces. A restore near that limit can turn out to be final too.
	Final bool `json:",omitempty"`
	// Omitted is set in the first page.
	Omitted *KVOmitted `json:",omitempty"`
	// Run is set in the first page of an undo, if the history has the change. Its Selected is nil if the undo covers all of it.
	Run *KVRun `json:",omitempty"`
}

// Add counts a difference, without appending it.
func (d *KVDiff) Add(one KVDifference) {
	switch {
	case one.Current == nil:
		d.Created++
	case one.Restored == nil:
		d.Deleted++
	default:
		d.Changed++
	}
	if one.Current != nil && one.Current.Locked {
		d.Locked++
	}
	if one.Restored != nil && one.Restored.Locked {
		d.WereLocked++
	}
}

// DiffKeys compares the current keys with a restore point. It fails with status 409 if the history does not cover all of them. For
// further pages and for RestoreKeys, use the At and the Index of the first page. It requires the permissions of KVHistory.
func (c *Client) DiffKeys(ctx context.Context, p KVRestorePoint, page Page) (diff KVDiff, err error) {
	err = c.callHistory(ctx, request{method: http.MethodGet, path: kvRestorePath + p.Key, query: p.query(page)}, &diff)
	return diff, err
}

// KVRestored is the result of a restore or an undo.
type KVRestored struct {
	KVCounts
	Index uint64
	// UndoAt is the time to which a restore undoes this one, unless Final is set.
	UndoAt time.Time
	// Final means that the history lacks some of what the restore has replaced.
	Final bool `json:",omitempty"`
	// Change names it for an undo. It is zero if no key was changed. Both fields need format level 16.
	Change  ChangeID   `json:",omitzero"`
	Omitted *KVOmitted `json:",omitempty"`
}

// RestoreKeys atomically returns keys to a restore point, whose At must be set. index is that of the diff. It changes nothing and
// fails with status 409 if an affected key has changed since the diff or is locked.
func (c *Client) RestoreKeys(ctx context.Context, p KVRestorePoint, index uint64) (done KVRestored, err error) {
	if len(p.ExceptKeys) > 0 {
		if err := c.requireFloor(ctx, p.Partition); err != nil {
			return done, fmt.Errorf("nothing was restored: checking that the servers can omit single keys: %w", err)
		}
	}
	q := p.query(Page{})
	q.Set("cas", strconv.FormatUint(index, 10))
	err = c.callHistory(ctx, request{method: http.MethodPut, path: kvRestorePath + p.Key, query: q}, &done)
	return done, err
}

func (c *Client) callHistory(ctx context.Context, r request, out any) error {
	body, _, _, err := c.call(ctx, r)
	if e, ok := errors.AsType[*Error](err); ok && e.Status == http.StatusNotFound && strings.HasPrefix(e.Body, "no endpoint") {
		return fmt.Errorf("%w: %w", ErrNoKVHistory, err)
	}
	if err != nil {
		return err
	}
	if err := json.Unmarshal(body, out); err != nil {
		return fmt.Errorf("cannot parse the response of %s: %w", r.path, err)
	}
	return nil
}
