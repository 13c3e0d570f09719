// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package history

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/offline"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/archive"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// backupFlags select a snapshot as the source of kv restore or kv undo.
type backupFlags struct {
	file        string
	scheduled   bool
	destination archive.Destination
	identity    archive.IdentityFile
}

func (f *backupFlags) define(flags *flag.FlagSet) {
	flags.StringVar(&f.file, "from-snapshot", "", "take the keys from this snapshot `file`")
	flags.BoolVar(&f.scheduled, "from-backup", false, "take the keys from the last scheduled backup before -at, or from the newest")
	f.destination.Define(flags)
	f.identity.Define(flags)
}

func (f *backupFlags) selected() bool { return f.file != "" || f.scheduled || f.destination.Given() }

func (f *backupFlags) open(ctx context.Context, t *command.Target, point api.KVRestorePoint) (*backupSource, error) {
	if f.file != "" {
		return f.read(ctx, t.Env, f.file, point)
	}
	dir, err := os.MkdirTemp("", "holdfast-restore-")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }() // the system's cleanup removes what remains
	file, err := f.fetch(ctx, t, point, dir)
	if err != nil {
		return nil, err
	}
	return f.read(ctx, t.Env, file, point)
}

// fetch downloads the last backup before a point into a directory, and returns its path.
func (f *backupFlags) fetch(ctx context.Context, t *command.Target, point api.KVRestorePoint, dir string) (string, error) {
	id, err := f.identity.Read()
	if err != nil {
		return "", err
	}
	all, err := f.destination.List(ctx, t)
	if err != nil {
		return "", err
	}
	if !point.At.IsZero() || point.Ago > 0 {
		at := cmp.Or(point.At, time.Now().Add(-point.Ago))
		all = slices.DeleteFunc(all, func(b api.BackupFile) bool { return b.At.After(at) })
		if len(all) == 0 {
			return "", command.Refuse("no backup was started before "+FormatTime(at), "List the backups with holdfast snapshot list.")
		}
	}
	name, err := archive.Latest(all)
	if err != nil {
		return "", fmt.Errorf("%w; download it with holdfast snapshot fetch, and use -from-snapshot", err)
	}
	file := filepath.Join(dir, name)
	_, err = f.destination.Fetch(ctx, t, name, file, id)
	return file, err
}

func (f *backupFlags) read(ctx context.Context, env *command.Env, name string, point api.KVRestorePoint) (*backupSource, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // it was only read
	plain, err := f.identity.Decrypt(file)
	if err != nil {
		return nil, err
	}
	s := &backupSource{point: point, notes: env.Stderr, keys: map[string]*api.KVVersion{}}
	partition := cmp.Or(point.Partition, node.PartitionName(0))
	m, err := offline.ReadArchiveKeys(command.Interruptible(ctx, plain), partition, func(e *kv.Entry, locked bool) {
		if s.selects(e.Key) {
			s.keys[e.Key] = &api.KVVersion{Value: bytes.Clone(e.Value), Flags: e.Flags, ModifyIndex: e.ModifyIndex, Locked: locked}
		}
	})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	found := false
	for _, p := range m.Partitions {
		if p.Name == partition {
			found, s.index = true, p.Index
		}
	}
	if !found { // every current key would seem to be new
		return nil, command.Refuse(fmt.Sprintf("%s has no partition %q", name, partition), "See its partitions with holdfast snapshot inspect.")
	}
	s.point.At = m.Created
	printable.Fprintf(env.Stderr, "The keys come from %s, a snapshot of the cluster %s.\n", filepath.Base(name), m.Cluster)
	if m.Salvaged {
		fmt.Fprintln(env.Stderr, "Warning: it was salvaged from a store, so it may lack acknowledged writes, or have some that were never committed.")
	}
	return s, nil
}

// A backupSource is the selected keys of a snapshot.
type backupSource struct {
	point api.KVRestorePoint
	keys  map[string]*api.KVVersion
	index uint64 // of the partition in the snapshot
	notes io.Writer
}

func (s *backupSource) selects(key string) bool {
	return spanOf(s.point.KVKeys).Contains(kv.KeySpan{Key: key})
}

func spanOf(keys api.KVKeys) kv.KeySpan { return kv.KeySpan{Key: keys.Key, Prefix: keys.Recurse} }

// current returns the selected keys of the cluster, and the index of its first response.
func (s *backupSource) current(ctx context.Context, c *api.Client) (_ map[string]*api.KVVersion, index uint64, _ error) {
	all, read := map[string]*api.KVVersion{}, api.Read{Partition: s.point.Partition}
	page := api.Page{}
	if !s.point.Recurse {
		page.Limit = 1 // a key precedes all that have it as a prefix
	}
	for more := true; more; {
		bounded, cancel := context.WithTimeout(ctx, command.CallTimeout)
		pairs, m, err := c.ListPage(bounded, s.point.Key, page, read)
		cancel()
		if err != nil {
			return nil, 0, err
		}
		if m.Filtered && s.point.Recurse {
			return nil, 0, command.Refuse("the token may not read all keys with this prefix", "Use a token that may write all of them.")
		}
		for _, p := range pairs {
			if s.selects(p.Key) {
				all[p.Key] = &api.KVVersion{Value: p.Value, Flags: p.Flags, ModifyIndex: p.ModifyIndex, Locked: p.Session != ""}
			}
		}
		index, page, more = cmp.Or(index, m.Index), m.Next, m.More && s.point.Recurse
	}
	return all, index, nil
}

func (s *backupSource) diff(ctx context.Context, c *api.Client, _ bool) (api.KVDiff, error) {
	current, index, err := s.current(ctx, c)
	if err != nil {
		return api.KVDiff{}, err
	}
	selected := kv.KeySelection{Keys: spanOf(s.point.KVKeys), Except: s.point.Except, ExceptKeys: s.point.ExceptKeys}
	diff := api.KVDiff{At: s.point.At, Index: index, Differences: []api.KVDifference{}, Omitted: &api.KVOmitted{}}
	for _, d := range s.compare(current) {
		switch {
		case !selected.Has(d.Key):
			skip(&diff, d.Key, api.KVSkipExcepted)
		case d.Restored.OfSession(), d.Current.OfSemaphore():
			skip(&diff, d.Key, api.KVSkipSession)
		default:
			diff.Add(d)
			diff.Differences = append(diff.Differences, d)
		}
	}
	diff.Final = tooLargeToUndo(ctx, c, diff.Differences, s.point.Partition)
	return diff, checkNames(diff.Differences, "Omit its prefix with -except.")
}

// compare returns the keys that differ from the snapshot, in order.
func (s *backupSource) compare(current map[string]*api.KVVersion) (all []api.KVDifference) {
	names := slices.AppendSeq(slices.Collect(maps.Keys(current)), maps.Keys(s.keys))
	slices.Sort(names)
	for _, key := range slices.Compact(names) {
		now, then := current[key], s.keys[key]
		if now == nil || then == nil || now.Flags != then.Flags || !bytes.Equal(now.Value, then.Value) {
			all = append(all, api.KVDifference{Key: key, Current: now, Restored: then})
		}
	}
	return all
}

func skip(diff *api.KVDiff, key string, reason api.KVSkipReason) {
	diff.Omitted.Skipped++
	diff.Omitted.Skips = append(diff.Omitted.Skips, api.KVSkip{Key: key, Reason: reason})
}

func checkNames(all []api.KVDifference, advice string) error {
	for _, d := range all {
		if strings.ContainsRune(d.Key, utf8.RuneError) {
			return command.Refuse(fmt.Sprintf("the name of the key %q may not be valid UTF-8, and would be altered in JSON", d.Key), advice)
		}
	}
	return nil
}

func (s *backupSource) restore(ctx context.Context, c *api.Client, diff *api.KVDiff) (api.KVRestored, error) {
	// Each write checks its key. Checking all of them first means that a conflict rarely leaves a partial restore.
	again, err := s.diff(ctx, c, true)
	if err != nil {
		return api.KVRestored{}, err
	}
	if key, changed := firstChange(diff.Differences, again.Differences); changed {
		return api.KVRestored{}, command.Refuse(fmt.Sprintf("the key %q has changed since the diff", key), "Run the command again, or omit the key with -except-key.")
	}
	done, err := sendEdits(ctx, c, s.point, &again, true)
	if !needsTransactions(err) {
		return done, err
	}
	printable.Fprintf(s.notes, "Note: the keys are written in several transactions, because an atomic restore is not possible: %s\n", err.Error())
	return s.restoreInTransactions(ctx, c, &again)
}

// restoreInTransactions writes through Consul's routes, and needs the history only for an undo.
func (s *backupSource) restoreInTransactions(ctx context.Context, c *api.Client, diff *api.KVDiff) (api.KVRestored, error) {
	all, undoAt := diff.Differences, time.Time{}
	for done := 0; done < len(all); {
		batch := nextBatch(all[done:], api.MaxTxnOps)
		if err := s.write(ctx, c, batch); err != nil {
			return api.KVRestored{}, s.partialRestore(done, len(all), batch, undoAt, err)
		}
		if done == 0 {
			undoAt = s.timeBefore(ctx, c, batch[0])
		}
		done += len(batch)
	}
	if !undoAt.IsZero() && !s.historyCovers(ctx, c, undoAt) { // a large restore can evict its own first changes
		undoAt = time.Time{}
	}
	return api.KVRestored{KVCounts: diff.KVCounts, Omitted: diff.Omitted, UndoAt: undoAt, Final: undoAt.IsZero()}, nil
}

func (s *backupSource) warnings(ctx context.Context, c *api.Client) []string {
	if s.historyCovers(ctx, c, time.Time{}) {
		return nil
	}
	return []string{"Warning: the history cannot undo this restore, because it lacks these keys or the token may not use it. To keep a way back, first run holdfast snapshot save."}
}

// historyCovers reports whether the caller could restore the selected keys to a time. The zero time is the present.
func (s *backupSource) historyCovers(ctx context.Context, c *api.Client, at time.Time) bool {
	ctx, cancel := context.WithTimeout(ctx, command.CallTimeout)
	defer cancel()
	_, err := c.DiffKeys(ctx, api.KVRestorePoint{KVKeys: s.point.KVKeys, Except: s.point.Except, ExceptKeys: s.point.ExceptKeys, At: at}, api.Page{Limit: 1})
	return err == nil
}

// timeBefore returns the leader's time just before a difference was written. It is zero if the caller has no history of that.
func (s *backupSource) timeBefore(ctx context.Context, c *api.Client, written api.KVDifference) time.Time {
	const recent = 10 // others may have changed the key since
	ctx, cancel := context.WithTimeout(ctx, command.CallTimeout)
	defer cancel()
	h, err := c.KVHistory(ctx, api.KVHistoryQuery{KVKeys: api.KVKeys{Key: written.Key, Partition: s.point.Partition}, Page: api.Page{Limit: recent}})
	if err != nil {
		return time.Time{}
	}
	for i := range h.Revisions {
		if r := &h.Revisions[i]; indexOf(r.Before) == indexOf(written.Current) {
			return r.UndoAt
		}
	}
	return time.Time{}
}

// firstChange returns a key of the later diff that the earlier one does not have in the same version.
func firstChange(earlier, later []api.KVDifference) (key string, changed bool) {
	for _, d := range later {
		i, found := slices.BinarySearchFunc(earlier, d.Key, func(e api.KVDifference, key string) int { return strings.Compare(e.Key, key) })
		if !found || indexOf(earlier[i].Current) != indexOf(d.Current) {
			return d.Key, true
		}
	}
	return "", false
}

// indexOf returns the index for a check-and-set of a key, whose version is nil if it does not exist.
func indexOf(v *api.KVVersion) uint64 {
	if v == nil {
		return 0
	}
	return v.ModifyIndex
}

// nextBatch returns the first differences that fit in a request, or the first alone.
func nextBatch(all []api.KVDifference, limit int) []api.KVDifference {
	const opBytes, escapedByte = 128, 6 // the JSON of an operation without its key and value, and of a byte of the key at most
	size := 0
	for i, d := range all {
		size += opBytes + escapedByte*len(d.Key)
		if d.Restored != nil {
			size += base64.StdEncoding.EncodedLen(len(d.Restored.Value))
		}
		if i == limit || i > 0 && size > api.MaxTxnBytes {
			return all[:i]
		}
	}
	return all
}

func (s *backupSource) write(ctx context.Context, c *api.Client, batch []api.KVDifference) error {
	ctx, cancel := context.WithTimeout(ctx, command.CallTimeout)
	defer cancel()
	if d := batch[0]; len(batch) == 1 && d.Restored != nil { // its value may be too large for a transaction
		ok, err := c.CAS(ctx, d.Key, d.Restored.Value, indexOf(d.Current), api.Write{Flags: d.Restored.Flags, Partition: s.point.Partition})
		if err == nil && !ok {
			err = fmt.Errorf("the key %q has changed since the diff", d.Key)
		}
		return err
	}
	ops := make([]api.TxnOp, len(batch))
	for i, d := range batch {
		ops[i] = api.TxnOp{Verb: api.VerbDeleteCAS, Key: d.Key, Index: indexOf(d.Current)}
		if d.Restored != nil {
			ops[i].Verb, ops[i].Value, ops[i].Flags = api.VerbCAS, d.Restored.Value, d.Restored.Flags
		}
	}
	_, err := c.Txn(ctx, ops, s.point.Partition)
	return err
}

// partialRestore describes a restore that has failed at a batch. Keys are written in order.
func (s *backupSource) partialRestore(done, total int, batch []api.KVDifference, undoAt time.Time, err error) error {
	what, next := "no key was restored", "Run the command again to see and restore the rest."
	if done > 0 {
		what = fmt.Sprintf("%d of %d keys were restored: those that sort before %q", done, total, batch[0].Key)
		next += " " + undoAdvice(s.point, undoAt)
	}
	if mayHaveBeenApplied(err) {
		what += fmt.Sprintf("; those from %q to %q may have been", batch[0].Key, batch[len(batch)-1].Key)
	}
	return &problem.Cause{What: what, Why: err.Error(), Next: next, Err: err}
}
