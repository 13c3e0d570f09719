// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// A recordedState is a partition with a history of its keys, and the clock of its leader.
type recordedState struct {
	guardedState
	now time.Time
}

func newRecordedState(t *testing.T, total, underPrefix int64) *recordedState {
	p := &recordedState{guardedState: addPartition(t, NewQuota(total, hclog.NewNullLogger())), now: time.Unix(1<<30, 0)}
	p.apply(kv.SetHistory(kv.HistoryPolicy{MaxBytes: 1 << 30, Room: math.MaxInt64}, p.now, time.Time{}))
	p.apply(kv.Command{Op: kv.OpSettings, Settings: map[string]*string{settings.PrefixQuota + "a/": new(fmt.Sprint(underPrefix))}})
	return p
}

// apply bypasses the quotas, and reports whether the command has succeeded.
func (p *recordedState) apply(cmd kv.Command) bool {
	p.t.Helper()
	p.now = p.now.Add(time.Second)
	entry := p.state.AppendHeader(nil)
	kv.StampBatch(entry, p.now)
	results, err := p.state.Apply(kv.AppendCommand(entry, &cmd))
	if err != nil {
		p.t.Fatal(err)
	}
	return results[0].OK
}

func (p *recordedState) restoreTo(at time.Time) kv.Command {
	return kv.RestoreKeys(kv.RestorePoint{Keys: kv.KeySpan{Prefix: true}, At: at}, p.state.Index())
}

// try returns the leader's immediate verdict. The claim is held if there is no error.
func (p *recordedState) try(cmd kv.Command, behindOthers bool) (*Claim, error) {
	claim, err := p.claims.Check(kv.AppendCommand(nil, &cmd))
	if claim == nil {
		return nil, err
	}
	return claim, p.claims.Try(claim, behindOthers)
}

func TestQuotasOfARestoreOfKeys(t *testing.T) {
	type sizes map[string]int
	for name, tc := range map[string]struct {
		past, current, inFlight sizes
		want                    error
	}{
		"it fits":                           {past: sizes{"a/1": 3000}},
		"it exceeds the prefix's quota":     {past: sizes{"a/1": 3000, "a/2": 3000}, want: ErrQuota},
		"it exceeds the total quota":        {past: sizes{"b": 30000}, want: ErrQuota},
		"a deleted key makes room":          {past: sizes{"a/1": 3500}, current: sizes{"a/2": 3000}},
		"a smaller value makes room":        {past: sizes{"a/1": 3500, "a/2": 1}, current: sizes{"a/2": 3000}},
		"another prefix makes no room":      {past: sizes{"a/1": 5000}, current: sizes{"b": 6000}, want: ErrQuota},
		"it shrinks data above both quotas": {past: sizes{"a/1": 30000}, current: sizes{"a/2": 40000}},
		"a write in flight leaves room":     {past: sizes{"a/1": 3000}, inFlight: sizes{"a/2": 100}},
		"a write in flight may not":         {past: sizes{"a/1": 3000}, inFlight: sizes{"a/2": 3000}, want: ErrUndecided},
		"a deleted key may be recreated": {
			past: sizes{"a/1": 3000}, current: sizes{"a/2": 3000}, inFlight: sizes{"a/2": 3000}, want: ErrUndecided,
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := newRecordedState(t, 20000, 4000)
			put := func(key string, size int) kv.Command {
				return kv.Command{Op: kv.OpPut, Key: key, Value: make([]byte, size)}
			}
			for key, size := range tc.past {
				p.apply(put(key, size))
			}
			past := p.now
			p.apply(kv.Command{Op: kv.OpDeleteTree})
			for key, size := range tc.current {
				p.apply(put(key, size))
			}
			for key, size := range tc.inFlight {
				if _, err := p.try(put(key, size), false); err != nil {
					t.Fatal(err)
				}
			}
			restore := p.restoreTo(past)
			_, err := p.try(restore, false)
			if !errors.Is(err, tc.want) {
				t.Errorf("got %v, want %v", err, tc.want)
			}
		})
	}
}

// In whatever order restores and other writes are applied, the quota holds. Every earlier state has fitted, so no restore is
// refused. The test fails if writes do not wait for a restore that shrinks their keys.
func TestRestoresOfKeysKeepTheQuota(t *testing.T) {
	const limit = 3000
	type flight struct {
		cmd   kv.Command
		claim *Claim
	}
	restored := 0
	for seed := range uint64(60) {
		random := rand.New(rand.NewPCG(seed, 0))
		p := newRecordedState(t, 0, limit)
		times := []time.Time{p.now}
		var inFlight []flight
		for range 500 {
			if len(inFlight) > random.IntN(6) {
				i := random.IntN(len(inFlight))
				f := inFlight[i]
				inFlight = slices.Delete(inFlight, i, i+1)
				succeeded := p.apply(f.cmd)
				f.claim.Release()
				times = append(times, p.now)
				if succeeded && f.cmd.Op == kv.OpRestoreKeys {
					restored++
				}
				if used := p.quota.prefixBytes("a/"); used > limit {
					t.Fatalf("seed %d: the prefix uses %d bytes", seed, used)
				}
				continue
			}
			cmd := randomWrite(random)
			if random.IntN(5) == 0 {
				cmd = p.restoreTo(times[random.IntN(len(times))])
			}
			behindOthers := len(inFlight) > 0 && random.IntN(4) == 0
			claim, err := p.try(cmd, behindOthers)
			switch {
			case err == nil:
				inFlight = append(inFlight, flight{cmd, claim})
			case errors.Is(err, ErrQuota) && cmd.Op == kv.OpRestoreKeys:
				t.Fatalf("seed %d: a restore that fits: %v", seed, err)
			case errors.Is(err, ErrUndecided) && len(inFlight) == 0:
				t.Fatalf("seed %d: a write waits for nothing", seed)
			}
		}
	}
	if restored == 0 {
		t.Error("no restore has succeeded")
	}
}

func TestCommitCannotPrecedeItsParts(t *testing.T) {
	p := newRecordedState(t, 20000, 4000)
	commit := kv.Revert{Stage: "s", Offset: 1, StagedAt: p.state.Index() + 1}.Commit()
	if _, err := p.try(commit, false); !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("got %v", err)
	}
}
