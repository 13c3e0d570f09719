// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package undo

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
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

	mu   sync.Mutex
	want map[string]string // the last acknowledged value that is not the mistake's
}

const (
	hotKeys   = 4
	lockedKey = hotKeys
	fewKeys   = 16
)

// A mistake changes keys, and returns a command with which an operator would look for it.
type mistake struct {
	name string
	keys int
	make func(r *round, ctx context.Context, c *api.Client) (search string)
}

var mistakes = []mistake{
	{"a recursive deletion", fewKeys, (*round).deleteTree},
	{"a transaction", fewKeys, (*round).transact},
	{"a loop", fewKeys, (*round).loop},
	{"an overwrite", fewKeys, (*round).overwrite},
	{"a large deletion", 3 * kv.MaxEdits, (*round).deleteTree},
}

// TestPrintedUndo makes random mistakes among writers and sessions, with wrong clocks and elections. Without a sweep, it makes each
// kind of mistake once.
func TestPrintedUndo(t *testing.T) {
	sweep := sample.Read(t)
	rounds := map[sample.Extent]int{sample.Sample: 50, sample.All: 300}[sweep.Extent]
	if sweep.Extent == sample.Default {
		rounds, sweep.Seed = len(mistakes), 1
	}
	s := newSite(t, cluster.Options{Stores: 2}, map[string]time.Duration{"a": 2 * time.Hour, "b": -time.Hour})
	for i := 0; i < rounds && !t.Failed(); i++ {
		r := &round{site: s, rand: rand.New(rand.NewPCG(sweep.Seed, uint64(i))), prefix: fmt.Sprint("r", i, "/"), want: map[string]string{}}
		r.play(mistakes[i%len(mistakes)])
	}
}

func (r *round) play(m mistake) {
	partition := node.PartitionName(r.rand.IntN(2))
	leader, via := r.Leader(partition), r.Node(r.Follower(partition))
	cluster.Eventually(r.t, "a ready server", via.Ready)
	r.address, r.write = via.HTTPAddr(), api.Write{Partition: partition}
	r.admin = r.client(rootToken)
	culprit := r.token(r.prefix)
	r.fill(m.keys)
	stopWriters := r.startWriters()
	defer stopWriters()
	search := m.make(r, r.t.Context(), r.client(culprit.SecretID))

	election := r.rand.IntN(3) // none, before the undo, or during it
	if election == 1 {
		r.Kill(leader)
	}
	line := r.advice(search) + " -auto-approve -json"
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
	r.checkReport(out, culprit.AccessorID, retried)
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

// losesLock notes that the mistake deletes the key of the session, which must not return.
func (r *round) losesLock() {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.want, r.keys[lockedKey])
}

func (r *round) history(arguments string) string {
	return "holdfast kv history -partition " + r.write.Partition + " " + arguments
}

func (r *round) historyOrEvents() string {
	if r.rand.IntN(2) == 0 {
		return "holdfast events -kind deletion -subject " + r.prefix
	}
	return r.history("-recurse -deletions " + r.prefix)
}

func (r *round) deleteTree(ctx context.Context, c *api.Client) string {
	r.losesLock()
	r.must(c.DeleteTree(ctx, r.prefix, r.write))
	return r.historyOrEvents()
}

func (r *round) transact(ctx context.Context, c *api.Client) string {
	r.losesLock()
	ops := []api.TxnOp{{Verb: api.VerbSet, Key: r.prefix + "created"}}
	for i, key := range r.keys {
		if i%2 == lockedKey%2 || r.rand.IntN(2) == 0 {
			ops = append(ops, api.TxnOp{Verb: api.VerbDelete, Key: key})
		} else {
			ops = append(ops, api.TxnOp{Verb: api.VerbSet, Key: key, Value: []byte("wrong")})
		}
	}
	_, err := c.Txn(ctx, ops, r.write.Partition)
	r.must(err)
	return r.historyOrEvents()
}

func (r *round) loop(ctx context.Context, c *api.Client) string {
	r.losesLock()
	last := len(r.keys) - 1
	for _, i := range append(r.rand.Perm(last), last) {
		r.must(c.Delete(ctx, r.keys[i], r.write))
	}
	return r.history("-recurse -deletions -limit 3 " + r.prefix)
}

func (r *round) overwrite(ctx context.Context, c *api.Client) string {
	key := r.keys[len(r.keys)-1]
	r.must(c.Put(ctx, key, []byte("wrong"), r.write))
	return r.history(key)
}

func (r *round) checkKeys() {
	pairs, _, err := r.admin.List(r.t.Context(), r.prefix, api.Read{Partition: r.write.Partition})
	r.must(err)
	got := map[string]string{}
	for _, p := range pairs {
		got[p.Key] = string(p.Value)
	}
	if !maps.Equal(r.want, got) {
		r.t.Errorf("the keys (-want +got):\n%.3000s", cmp.Diff(r.want, got))
	}
}

// checkReport requires that each key of the mistake was either restored by one command or reported as skipped.
func (r *round) checkReport(out, culprit string, retried bool) {
	var report struct{ Result *api.KVRestored }
	var history api.KVHistory
	r.must(json.Unmarshal([]byte(out), &report))
	r.must(json.Unmarshal([]byte(r.eventually(r.history("-json -limit 0 -recurse "+r.prefix))), &history))
	done := report.Result
	if done == nil { // an attempt with an unknown outcome has done it
		if !retried {
			r.t.Errorf("the undo has no result: %s", out)
		}
		return
	}
	affected, restored := 0, map[string]bool{}
	for _, one := range history.Revisions {
		switch {
		case one.Accessor == culprit:
			affected += max(one.Removed, 1)
		case one.Index == done.Change.First:
			restored[one.Key] = true
		}
	}
	o := done.Omitted
	if done.Total() != len(restored) || done.Total()+o.Skipped != affected || o.Skipped != len(o.Skips) || o.Unrecorded > 0 || done.Final {
		r.t.Errorf("of %d keys, %d were restored, but the report is %+v with %+v", affected, len(restored), done, o)
	}
	for _, s := range o.Skips {
		if restored[s.Key] || (s.Reason == api.KVSkipSession) != (s.Key == r.keys[lockedKey]) {
			r.t.Errorf("the report has %+v", s)
		}
	}
}
