// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/offline"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/judge"
)

const (
	// convergeTime is how long followers may take to catch up and get their votes when there is no fault.
	convergeTime = 2 * time.Minute
	// backupInterval is the shortest backup interval that the engine allows.
	backupInterval = time.Minute
)

// await repeats a check until it succeeds, and records a finding if that takes longer than limit. It reports whether the
// history is still without findings. Once the history has a finding, await returns without running the check.
func (w *world) await(what string, limit time.Duration, check func(context.Context) error) bool {
	if !w.Failed() {
		w.Until(what, limit, judge.RequestTime, check)
		if w.Failed() {
			w.Note("servers:\n%s", w.describe(w.members()))
		}
	}
	return !w.Failed()
}

// awaitWrites requires each of the nodes to accept writes, once its supervisor has restarted it.
func (w *world) awaitWrites(nodes []*machine) bool {
	return w.await(fmt.Sprint(namesOf(nodes), " accept writes"), maxDelay+w.progressTime(), func(ctx context.Context) error {
		for ; len(nodes) > 0; nodes = nodes[1:] {
			if err := w.writeAll(ctx, nodes[0]); err != nil {
				return err
			}
		}
		return nil
	})
}

// awaitMembers requires the servers to agree that they, and no others, are the voters.
func (w *world) awaitMembers(servers []*machine) bool {
	return w.await(fmt.Sprint(namesOf(servers), " agree on the membership"), convergeTime, func(ctx context.Context) error {
		if err := w.sameMembers(servers); err != nil {
			return err
		}
		for _, s := range servers {
			if err := w.writeAll(ctx, s); err != nil {
				return err
			}
		}
		return w.sameMembers(servers)
	})
}

func (w *world) sameMembers(servers []*machine) error {
	for _, p := range w.config.Partitions() {
		first := servers[0].configuration(p)
		for _, s := range servers {
			c := s.configuration(p)
			if len(c) != len(servers) || s.idOf(p, s) == "" || !slices.Equal(c, first) {
				return fmt.Errorf("the members of %s are %v on %s and %v on %s", p, memberIDs(first), servers[0].name, memberIDs(c), s.name)
			}
		}
		for _, m := range first {
			if w.wiped(p, m) || !m.Voter {
				return fmt.Errorf("%s has yet to be replaced or promoted in %s: %v", m.ID, p, memberIDs(first))
			}
		}
	}
	return nil
}

// judgeAlarms requires that no server reports a corrupt log or, unless writes may have been lost, a diverged state.
func (w *world) judgeAlarms() {
	for _, s := range w.members() {
		n := s.running()
		if n == nil || w.Failed() {
			continue
		}
		status := n.Stores()
		for _, p := range status.Partitions() {
			if h := p.StateHash; h != nil && (h.Quarantined || len(h.Differing)+len(h.Diverged) > 0) && !w.mayHaveLostWrites() {
				w.Fail("%s reports that replicas of %s differ: %+v", s.name, p.Name, *h)
			}
		}
		for _, st := range status.Stores {
			if i := st.Integrity; i != nil && len(i.Damage) > 0 && !s.isDamaged() {
				w.Fail("%s reports corruption without a fault: %+v", s.name, *i)
			}
			if v := st.Verification; v != nil && v.LastFailure != nil && !s.isDamaged() {
				w.Fail("%s found damage in its log: %+v", s.name, *v.LastFailure)
			}
		}
	}
}

// judgeReplicas requires all servers to reach the same state in every partition.
func (w *world) judgeReplicas() {
	for i, p := range w.config.Partitions() {
		w.await("all state hashes of "+p+" are equal", convergeTime, func(context.Context) error { return w.sameHashes(i) })
		w.await("all replicas of "+p+" are equal", convergeTime, func(ctx context.Context) error { return w.sameSnapshots(ctx, p) })
	}
	w.await("no write of abandoned servers is visible", w.progressTime(), func(ctx context.Context) error {
		_, _, err := w.members()[0].api.Get(ctx, forkKey, api.Read{})
		if errors.Is(err, api.ErrNotFound) {
			return nil
		}
		return cmp.Or(err, errors.New("the key exists"))
	})
	w.await("all timelines are equal", convergeTime, w.sameTimelines)
	w.judgeAlarms()
}

// sameTimelines requires every server to have the same events, whatever has happened to its file, and among them its own start.
func (w *world) sameTimelines(ctx context.Context) error {
	var first []string
	for _, s := range w.members() {
		n := s.running()
		if n == nil {
			return fmt.Errorf("%s is not running", s.name)
		}
		timeline := n.Timeline().Read(ctx, api.TimelineQuery{Limit: api.MaxTimelineLimit}, func(*api.TimelineEvent) bool { return true })
		var ids []string
		started, startedAt := false, n.Stores().StartedAt
		for _, e := range timeline.Events {
			ids = append(ids, e.ID)
			started = started || e.Kind == api.TimelineStart && e.Node == s.name && e.At.Equal(startedAt)
		}
		if first == nil {
			first = ids
		}
		if !started || len(timeline.Missing) > 0 || !slices.Equal(ids, first) {
			return fmt.Errorf("%s has %d events and the first server %d; its start: %t; missing: %v", s.name, len(ids), len(first), started, timeline.Missing)
		}
	}
	return nil
}

// sameHashes compares the latest state hashes that the servers report for the i-th partition.
func (w *world) sameHashes(i int) error {
	if len(w.members()) == 1 { // a single server computes no hash
		return nil
	}
	var first *api.StateHash
	for _, s := range w.members() {
		n := s.running()
		if n == nil {
			return fmt.Errorf("%s is not running", s.name)
		}
		h := n.Stores().Stores[i].Partitions[0].StateHash
		if first = cmp.Or(first, h); h == nil || h.Index != first.Index || h.Hash != first.Hash {
			return fmt.Errorf("%s reports %+v, and the first server %+v", s.name, h, first)
		}
	}
	return nil
}

// sameSnapshots compares raft snapshots, which contain every table, byte by byte. It does not depend on the servers' state hashes.
func (w *world) sameSnapshots(ctx context.Context, partition string) error {
	members := w.members()
	var rafts []*raft.Raft
	for _, s := range members {
		r := s.raft(partition)
		if rafts = append(rafts, r); r == nil || r.AppliedIndex() != rafts[0].AppliedIndex() {
			return fmt.Errorf("%s and %s have not applied the same entries", members[0].name, s.name)
		}
	}
	states, errs := make([][]byte, len(rafts)), make([]error, len(rafts))
	var taking sync.WaitGroup
	for i, r := range rafts {
		taking.Go(func() { states[i], errs[i] = takeSnapshot(r) })
	}
	taking.Wait()
	if err := errors.Join(errs...); err != nil {
		return errors.Join(err, w.write(ctx, members[0], partition)) // raft takes no snapshot directly after a membership change
	}
	for i, state := range states {
		if first := states[0]; !bytes.Equal(first, state) {
			at := 0
			for at < min(len(first), len(state)) && first[at] == state[at] {
				at++
			}
			from := max(0, at-40)
			return fmt.Errorf("snapshots differ at byte %d: %.80q on %s, %.80q on %s", at, first[from:], members[0].name, state[from:], members[i].name)
		}
	}
	return nil
}

func takeSnapshot(r *raft.Raft) ([]byte, error) {
	f := r.Snapshot()
	if err := f.Error(); err != nil {
		return nil, err
	}
	_, state, err := f.Open()
	if err != nil {
		return nil, err
	}
	defer state.Close()
	return io.ReadAll(state)
}

// judgeBackups requires a recent scheduled backup, and every retained one to be intact.
func (w *world) judgeBackups() {
	if !w.config.Backups {
		return
	}
	w.await("a recent backup exists", convergeTime, func(context.Context) error {
		files, err := filepath.Glob(filepath.Join(w.backupDir(), "*.snap"))
		if err != nil {
			return err
		}
		recent := false
		for _, file := range files {
			b, err := os.ReadFile(file)
			if err != nil {
				return err
			}
			meta, err := offline.ReadArchive(bytes.NewReader(b), nil)
			if err != nil {
				w.Fail("backup %s: %v", file, err)
				return nil
			}
			recent = recent || len(meta.Partitions) == len(w.config.Partitions()) && time.Since(meta.Created) <= backupInterval
		}
		if !recent {
			return fmt.Errorf("the backups are %v", files)
		}
		return nil
	})
}
