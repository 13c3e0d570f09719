// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs && long

package fault

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/offline"
)

// These limits allow for a busy machine.
const (
	// processWriteTime covers the restart delay and elections.
	processWriteTime = 2 * time.Minute
	// processConvergeTime also covers installing snapshots and returning logs from their side disks.
	processConvergeTime = 4 * time.Minute
	processRequestTime  = 20 * time.Second
)

// await repeats a check until it passes. After one has timed out, the remaining ones are skipped.
func (es *engines) await(what string, limit time.Duration, check func(context.Context) error) {
	if es.stuck.Load() {
		return
	}
	var last error
	es.Until(what, limit, processRequestTime, func(ctx context.Context) error {
		last = check(ctx)
		return last
	})
	es.stuck.Store(last != nil)
}

// awaitPartitions repeats a check until it passes in every partition.
func (es *engines) awaitPartitions(what string, limit time.Duration, check func(ctx context.Context, partition string) error) {
	for _, partition := range es.partitions {
		es.await(what+" in "+partition, limit, func(ctx context.Context) error { return check(ctx, partition) })
	}
}

// historyKey, followed by the name of a history, is written before that history starts.
const historyKey = "history/"

func (es *engines) awaitWrites(history string) {
	es.awaitPartitions("every node accepts a write", processWriteTime, func(ctx context.Context, partition string) error {
		for _, e := range es.all {
			if err := e.api.Put(ctx, historyKey+history, nil, api.Write{Partition: partition}); err != nil {
				return fmt.Errorf("%s: %w", e.name, err)
			}
		}
		return nil
	})
}

// sameVoters requires every server to have the same configuration, in which all vote.
func (es *engines) sameVoters(ctx context.Context, partition string) error {
	var first []string
	for _, e := range es.servers() {
		c, err := e.api.RaftConfiguration(ctx, partition)
		if err != nil {
			return err
		}
		var voters []string
		for _, s := range c.Servers {
			if s.Voter {
				voters = append(voters, s.ID+" "+s.Address)
			}
		}
		if first == nil {
			first = voters
		}
		if n := len(es.servers()); len(c.Servers) != n || len(voters) != n || !slices.Equal(voters, first) {
			return fmt.Errorf("%s has the configuration %+v, and the first server has the voters %v", e.name, c.Servers, first)
		}
	}
	return nil
}

// retryConversions restarts a server whose log conversion has failed on a full or hanging disk. The server keeps its old
// log and reports the cluster as degraded until then. Any other cause is a finding.
func (es *engines) retryConversions(ctx context.Context) error {
	for _, e := range es.servers() {
		status, err := e.api.Stores(ctx)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(status.Stores, func(s api.Store) bool { return s.EffectiveBackend != s.ConfiguredBackend }) {
			continue
		}
		// A restart would erase the evidence of these findings.
		for _, p := range status.Problems {
			if strings.Contains(p.What, " still uses ") && !causedByDisk(p) {
				es.Fail("%s has failed to convert its log: %v", e.name, p)
			}
		}
		for _, store := range status.Stores {
			es.judgeStore(e, store)
		}
		es.Count("log conversions retried")
		e.install("")
		return fmt.Errorf("%s has not converted its log", e.name)
	}
	return nil
}

// causedByDisk reports whether a log conversion ran out of space or time.
func causedByDisk(p api.Problem) bool {
	causes := []error{logstore.ErrNoRoom, syscall.ENOSPC, context.DeadlineExceeded}
	return slices.ContainsFunc(causes, func(cause error) bool { return strings.Contains(p.Why, cause.Error()) })
}

// judgeStore requires that a store has neither failed log verification nor diverged, and reports whether that holds.
func (es *engines) judgeStore(e *engine, store api.Store) bool {
	switch v, p := store.Verification, store.Partitions[0]; {
	case v != nil && v.LastFailure != nil:
		es.Fail("%s found damage in its log: %+v", e.name, *v.LastFailure)
	case p.StateHash.Mismatch() || p.Quarantined():
		es.Fail("%s reports divergence in %s: %+v", e.name, p.Name, p.StateHash)
	default:
		return true
	}
	return false
}

// sameReplicas requires an intact log in the configured backend and the same hash of all tables on every server.
func (es *engines) sameReplicas(ctx context.Context, partition string) error {
	var first *api.StateHash
	for _, e := range es.servers() {
		status, err := e.api.Stores(ctx)
		if err != nil {
			return err
		}
		store := status.Stores[slices.Index(es.partitions, partition)]
		h := store.Partitions[0].StateHash
		if first == nil {
			first = h
		}
		switch {
		case !es.judgeStore(e, store):
			return nil
		case h == nil || !h.Current || h.Index != first.Index || h.Hash != first.Hash:
			return fmt.Errorf("%s has the state hash %+v, and the first server %+v", e.name, h, first)
		case store.EffectiveBackend != store.ConfiguredBackend:
			return fmt.Errorf("%s has not converted its log to %s", e.name, store.ConfiguredBackend)
		}
	}
	return nil
}

// verifyBackups requires every retained backup to be intact, and one to have this history's key in all partitions.
func (es *engines) verifyBackups(history string) error {
	files, err := filepath.Glob(filepath.Join(es.backupDir(), "*.snap"))
	if err != nil {
		return err
	}
	current := false
	for _, file := range files {
		b, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		found := 0
		count := func(key string, _ int) {
			if key == historyKey+history {
				found++
			}
		}
		if _, err := offline.ReadArchive(bytes.NewReader(b), count); err != nil {
			es.Fail("backup %s: %v", file, err)
			return nil
		}
		current = current || found == len(es.partitions)
	}
	if !current {
		return errors.New("no backup has the key of this history")
	}
	es.Count("backups verified")
	return nil
}
