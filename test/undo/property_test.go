// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package undo

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
	"github.com/holdfastdb/terraform-provider-holdfast/test/sample"
)

// A round is one mistake under its own prefix. Of its keys, the first few are rewritten constantly, the next has a lock, and the
// rest change only by the mistake. Every value is unique.
type round struct {
	*site
	rand   *rand.Rand
	prefix string
	write  api.Write
	keys   []string
	admin  *api.Client
	// culprit is the accessor ID of the mistake's token, whose secret is in culpritFile.
	culprit, culpritFile string
	dir                  string
	place                int // selects the command whose undo is run

	mu   sync.Mutex
	want map[string]string // the last acknowledged value that is not the mistake's
}

const (
	hotKeys   = 4
	lockedKey = hotKeys
)

// TestPrintedUndo makes random mistakes among writers and sessions, with wrong clocks and elections. Without a sweep, it makes each
// kind of mistake once.
func TestPrintedUndo(t *testing.T) {
	sweep := sample.Read(t)
	rounds := map[sample.Extent]int{sample.Sample: 3 * len(mistakes), sample.All: placeCount * len(mistakes)}[sweep.Extent]
	if sweep.Extent == sample.Default {
		rounds, sweep.Seed = len(mistakes), 1
	}
	s := newSite(t, cluster.Options{Stores: 2}, map[string]time.Duration{"a": 2 * time.Hour, "b": -time.Hour})
	for i := 0; i < rounds && !t.Failed(); i++ {
		newRound(s, sweep.Seed, i).play(mistakes[i%len(mistakes)])
	}
}

func newRound(s *site, seed uint64, i int) *round {
	return &round{
		site: s, rand: rand.New(rand.NewPCG(seed, uint64(i))), prefix: fmt.Sprint("r", i, "/"), want: map[string]string{},
		dir: s.t.TempDir(), place: i%len(mistakes) + i/len(mistakes),
	}
}

func (r *round) play(m mistake) {
	partition := node.PartitionName(r.rand.IntN(2))
	leader, via := r.Leader(partition), r.Node(r.Follower(partition))
	cluster.Eventually(r.t, "a ready server", via.Ready)
	r.address, r.write = via.HTTPAddr(), api.Write{Partition: partition}
	r.admin = r.client(rootToken)
	culprit := r.token(r.prefix)
	r.culprit, r.culpritFile = culprit.AccessorID, filepath.Join(r.dir, "token")
	r.must(os.WriteFile(r.culpritFile, []byte(culprit.SecretID), 0o600))
	r.fill(m.keys)
	stopWriters := r.startWriters()
	defer stopWriters()
	m.make(r)
	undos := r.wholeUndos()

	election := r.rand.IntN(3) // none, before the undo, or during it
	if election == 1 {
		r.Kill(leader)
		r.eventually(r.history(r.lastKey()))
	}
	line := undos[r.place%len(undos)] + " -auto-approve -json"
	r.t.Logf("%s: %s, election %d: %s", r.prefix, m.name, election, line)
	var out string
	var err error
	var undoing sync.WaitGroup
	undoing.Go(func() { out, err = r.try(line) })
	if election == 2 {
		time.Sleep(time.Duration(r.rand.IntN(5*m.keys+500)) * 10 * time.Microsecond) // a random moment, not a condition
		r.Kill(leader)
	}
	undoing.Wait()
	retried := err != nil && election == 2
	if retried { // as its error advises
		r.t.Log(err)
		out, err = r.eventually(line), nil
	}
	r.must(err)
	stopWriters()
	r.checkKeys()
	r.checkReport(out, retried)
	if election > 0 {
		cluster.Eventually(r.t, "the restart", r.Start(leader).Ready)
	}
}

func (r *round) fill(n int) {
	ctx := r.t.Context()
	var ops []api.TxnOp
	for i := range n {
		key := fmt.Sprint(r.prefix, i)
		r.keys, r.want[key] = append(r.keys, key), key
		ops = append(ops, api.TxnOp{Verb: api.VerbSet, Key: key, Value: []byte(key)})
	}
	for some := range slices.Chunk(ops, api.MaxTxnOps) {
		_, err := r.admin.Txn(ctx, some, r.write.Partition)
		r.must(err)
	}
	session, err := r.admin.SessionCreate(ctx, api.SessionOptions{NodeChecks: []string{}, Partition: r.write.Partition})
	r.must(err)
	key := r.keys[lockedKey]
	if held, err := r.admin.Acquire(ctx, key, []byte(key), session, r.write); !held {
		r.t.Fatalf("no lock: %v", err)
	}
}

// startWriters rewrites each hot key at its own pace, and creates keys next to it.
func (r *round) startWriters() (stop func()) {
	running, cancel := context.WithCancel(r.t.Context())
	var writers sync.WaitGroup
	for _, hot := range r.keys[:hotKeys] {
		pause := time.Millisecond << r.rand.IntN(8)
		writers.Go(func() {
			for i := 0; running.Err() == nil; i++ {
				key, value := []string{hot, fmt.Sprint(hot, "/new", i%16)}[i%2], fmt.Sprint("write ", i)
				if err := r.admin.Put(r.t.Context(), key, []byte(value), r.write); err != nil {
					r.t.Error(err)
					return
				}
				r.mu.Lock()
				r.want[key] = value
				r.mu.Unlock()
				select {
				case <-running.Done():
				case <-time.After(pause):
				}
			}
		})
	}
	return func() {
		cancel()
		writers.Wait()
	}
}

func (r *round) currentKeys() map[string]string {
	pairs, _, err := r.admin.List(r.t.Context(), r.prefix, api.Read{Partition: r.write.Partition})
	r.must(err)
	got := map[string]string{}
	for _, p := range pairs {
		got[p.Key] = string(p.Value)
	}
	return got
}

func (r *round) checkKeys() {
	if got := r.currentKeys(); !maps.Equal(r.want, got) {
		r.t.Errorf("the keys (-want +got):\n%.3000s", cmp.Diff(r.want, got))
	}
}

// checkReport requires that each key of the mistake was either restored by one command or reported as skipped.
func (r *round) checkReport(out string, retried bool) {
	var report struct{ Result *api.KVRestored }
	r.must(json.Unmarshal([]byte(out), &report))
	done := report.Result
	if done == nil { // an attempt with an unknown outcome has done it
		if !retried {
			r.t.Errorf("the undo has no result: %s", out)
		}
		return
	}
	swept, named, restored := 0, map[string]bool{}, map[string]bool{}
	for _, one := range r.revisions("") {
		switch {
		case one.Accessor == r.culprit && one.Action == api.KVDeleteTree:
			swept += one.Removed
		case one.Accessor == r.culprit:
			named[one.Key] = true
		case one.Index == done.Change.First:
			restored[one.Key] = true
		}
	}
	o := done.Omitted
	if done.Total() != len(restored) || done.Total()+o.Skipped < swept || o.Skipped != len(o.Skips) || o.Unrecorded > 0 || done.Final {
		r.t.Errorf("%d keys were restored, but the report is %+v with %+v", len(restored), done, o)
	}
	for _, s := range o.Skips {
		delete(named, s.Key)
		if restored[s.Key] || (s.Reason == api.KVSkipSession) != (s.Key == r.keys[lockedKey]) {
			r.t.Errorf("the report has %+v", s)
		}
	}
	for key := range named {
		if !restored[key] && key != r.keys[lockedKey] { // a lock does not prolong a run
			r.t.Errorf("%s was neither restored nor reported", key)
		}
	}
}
