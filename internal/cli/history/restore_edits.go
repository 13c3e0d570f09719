// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package history

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// errStageFull means that the edits exceed what a server stages at a time. They may still fit the quotas.
var errStageFull = errors.New("nothing was restored")

// sendEdits atomically applies a diff that has all its differences. See api.KVEdits for strict.
func sendEdits(ctx context.Context, c *api.Client, point api.KVRestorePoint, diff *api.KVDiff, strict bool) (api.KVRestored, error) {
	next, all := api.KVEdits{Index: diff.Index, Strict: strict}, diff.Differences
	if len(all) == 0 {
		return api.KVRestored{Index: diff.Index, Omitted: diff.Omitted}, nil
	}
	if len(nextBatch(all, kv.MaxEdits)) < len(all) {
		next.Stage = rand.Text()
	}
	for {
		next.Edits = nil
		for _, d := range nextBatch(all[next.Offset:], kv.MaxEdits) {
			next.Edits = append(next.Edits, api.KVEdit{Key: d.Key, Version: d.Restored})
		}
		commits := next.Stage == "" || len(next.Edits) == 0
		done, err := withTimeout(ctx, func(ctx context.Context) (api.KVRestored, error) { return c.EditKeys(ctx, point, next) })
		refused, _ := errors.AsType[*api.Error](err)
		switch {
		case !commits && refused != nil && refused.Status == http.StatusInsufficientStorage:
			return done, fmt.Errorf("%w: %w", errStageFull, err)
		case err != nil:
			return done, explainUnknown(err)
		case commits:
			done.Omitted = withSkips(*diff.Omitted, done.Omitted)
			return done, nil
		}
		next.Offset += uint64(len(next.Edits))
		next.StagedAt = done.Index
	}
}

// editedKeys returns the keys that include all of some differences.
func editedKeys(all []api.KVDifference, partition string) api.KVKeys {
	keys := api.KVKeys{Recurse: true}
	if len(all) > 0 {
		keys = enclosing([]api.KVKeys{{Key: all[0].Key}, {Key: all[len(all)-1].Key}})
	}
	keys.Partition = partition
	return keys
}

// tooLargeToUndo returns api.KVDiff.Final for the differences from a backup. Consul does not tell.
func tooLargeToUndo(ctx context.Context, c *api.Client, all []api.KVDifference, partition string) bool {
	planned := make([]kv.Difference, len(all))
	for i, d := range all {
		planned[i] = kv.Difference{Key: d.Key, Current: storedVersion(d.Key, d.Current), Past: storedVersion(d.Key, d.Restored)}
	}
	ctx, cancel := context.WithTimeout(ctx, command.CallTimeout)
	defer cancel()
	forecast, err := c.ForecastEdits(ctx, editedKeys(all, partition).Key, partition, kv.Replaced(planned))
	return err == nil && forecast.Final
}

func storedVersion(key string, v *api.KVVersion) *kv.Version {
	if v == nil {
		return nil
	}
	return &kv.Version{Key: []byte(key), Value: v.Value}
}

func withSkips(planned api.KVOmitted, late *api.KVOmitted) *api.KVOmitted {
	planned.Skipped += late.Skipped
	planned.Skips = slices.Concat(planned.Skips, late.Skips)
	return &planned
}

// explainUnknown says what to do if an atomic request that is safe to repeat has an unknown outcome.
func explainUnknown(err error) error {
	if !mayHaveBeenApplied(err) {
		return err
	}
	return &problem.Cause{What: "either all keys were restored, or none", Why: err.Error(), Next: "Run the command again. Its diff is empty if they were.", Err: err}
}

// needsTransactions reports whether sendEdits has changed nothing, for a reason that does not apply to plain writes.
// Consul has no route for edits.
func needsTransactions(err error) bool {
	refused, ok := errors.AsType[*api.Error](err)
	if ok && refused.Status == http.StatusForbidden {
		return true
	}
	return errors.Is(err, api.ErrNoKVUndo) || errors.Is(err, errStageFull)
}
