// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// An undoSite is a cluster with side disks, TLS and default deny.
type undoSite struct {
	*Cluster
	web, limited *api.Client // call a client node; limited may not write all keys
}

func newUndoSite(t *testing.T, configure ...func(*node.Config)) *undoSite {
	issue := ownCA(t)
	configure = append(configure, secured(issue), withACLBlock(node.ACLConfig{InitialManagementToken: "root"}))
	s := &undoSite{Cluster: New(t, Options{ID: clusterID, Side: true, Configure: func(cfg *node.Config) {
		for _, change := range configure {
			change(cfg)
		}
	}})}
	s.awaitKVHistory()
	web := s.clientOn(&view{net: s.net, node: "web"}, "web", "a", func(cfg *node.Config) {
		cfg.Security, cfg.HTTPSAddress = issue(clientNodeRole, "web"), "127.0.0.1:0"
	})
	s.awaitResponse(web, "/v1/catalog/nodes"+asRoot, `"web"`)
	const limited = "00000000-0000-4000-8000-000000000100"
	const rules = `operator = "read", key_prefix "" { policy = "write" }, key "hidden" { policy = "deny" }`
	s.expectResponse(web, "PUT /v1/acl/policy"+asRoot, fmt.Sprintf(`{"Name": "limited", "Rules": %q}`, rules), http.StatusOK, "")
	s.expectResponse(web, "PUT /v1/acl/token"+asRoot, fmt.Sprintf(`{"SecretID": %q, "Policies": [{"Name": "limited"}]}`, limited), http.StatusOK, "")
	withToken := func(token string) *api.Client {
		client, err := s.newAPI(api.Config{Addresses: []string{web.HTTPAddr()}, Header: http.Header{"X-Consul-Token": {token}}})
		s.must(err)
		t.Cleanup(client.Close)
		return client
	}
	s.web, s.limited = withToken("root"), withToken(limited)
	return s
}

func (s *undoSite) must(err error) {
	s.tb.Helper()
	if err != nil {
		s.tb.Fatal(err)
	}
}

// A lostTree is a prefix that was deleted by mistake.
type lostTree struct {
	*undoSite
	prefix string
	index  uint64 // of the deletion
	keys   []string
	old    map[string]string // what an undo must bring back
	newer  map[string]string // what was written since
}

// partValueBytes is so large that each key is a part of its own.
const partValueBytes = 129 << 10

func (s *undoSite) loseTree(prefix string, keys, size int) *lostTree {
	l := &lostTree{undoSite: s, prefix: prefix, old: map[string]string{}, newer: map[string]string{}}
	leader := s.Leader("default")
	for i := range keys {
		key := fmt.Sprintf("%s%02d", prefix, i)
		l.keys = append(l.keys, key)
		l.old[key] = key + strings.Repeat("v", size)
		s.Put(leader, key, l.old[key])
	}
	l.index = s.apply(leader, kv.Command{Op: kv.OpDeleteTree, Key: prefix}).Index
	return l
}

// rewriteEnds writes the first key, which is already staged, and the last, which is not.
func (l *lostTree) rewriteEnds(server string) {
	for _, key := range []string{l.keys[len(l.keys)-1], l.keys[0]} {
		l.Put(server, key, "newer")
		l.newer[key] = "newer"
		delete(l.old, key)
	}
}

// wantKeys requires the newer keys, and all old ones with the index of an undo. If that is 0, no old key may exist.
func (l *lostTree) wantKeys(server string, consistency node.Consistency, undone uint64) {
	l.tb.Helper()
	list, _, err := l.Node(server).Read(l.tb.Context(), "default", kv.Query{Kind: kv.QueryList, Key: l.prefix}, consistency)
	l.must(err)
	want, got := maps.Clone(l.newer), map[string]string{}
	if undone > 0 {
		maps.Copy(want, l.old)
	}
	for _, e := range list.Entries {
		got[e.Key] = string(e.Value)
		if _, old := l.old[e.Key]; old && e.ModifyIndex != undone {
			l.tb.Errorf("%s is back with the index %d, want %d", e.Key, e.ModifyIndex, undone)
		}
	}
	if !maps.Equal(want, got) {
		l.tb.Fatalf("%s has %.16q, want %.16q", server, got, want)
	}
}

// wantUndone compares the keys and a report with the model.
func (l *lostTree) wantUndone(done api.KVRestored) {
	l.tb.Helper()
	var skipped []string
	for _, skip := range done.Omitted.Skips {
		skipped = append(skipped, skip.Key)
	}
	slices.Sort(skipped)
	rewritten := slices.DeleteFunc(slices.Clone(l.keys), func(key string) bool { return l.newer[key] == "" })
	if done.KVCounts != (api.KVCounts{Created: len(l.old)}) || done.Final || done.Omitted.Skipped != len(rewritten) || !slices.Equal(skipped, rewritten) {
		l.tb.Errorf("the report is %+v with %+v, want %d keys created and %q skipped", done, done.Omitted, len(l.old), rewritten)
	}
	l.wantKeys(l.Leader("default"), node.Consistent, done.Change.First)
}

func (l *lostTree) undoThrough(client *api.Client) (api.KVRestored, error) {
	return client.Undo(l.tb.Context(), api.KVUndo{Change: api.ChangeAt(l.index)})
}

// startWriter creates keys between the lost ones, at a falling rate.
func (l *lostTree) startWriter(server string) (stop func()) {
	client := l.apiClientWithToken("root", server)
	running, cancel := context.WithCancel(l.tb.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		for i := 0; running.Err() == nil; i++ {
			key := fmt.Sprint(l.keys[i%len(l.keys)], "/", i)
			if err := client.Put(l.tb.Context(), key, []byte(key), api.Write{}); err != nil {
				l.tb.Errorf("another write: %v", err)
				return
			}
			l.newer[key] = key
			time.Sleep(time.Duration(i) * 5 * time.Millisecond) // virtual time
		}
	})
	return func() {
		cancel()
		writer.Wait()
	}
}

// An undoFault strikes between two parts of an undo. rival is another deletion.
type undoFault struct {
	name     string
	follower bool   // receives the request, instead of the client node
	refusal  string // of the first attempt, which must otherwise succeed
	strike   func(rival *lostTree, leader string) (end func())
}

func killLeaderOfUndo(l *lostTree, leader string) (end func()) {
	l.Kill(leader)
	return func() { Eventually(l.tb, "the restart", l.Start(leader).Ready) }
}

func stallDisksOfUndo(l *lostTree, _ string) (end func()) {
	for _, name := range l.names {
		l.Data(name).Freeze()
		l.Side(name).Slow(30 * time.Millisecond) // or the undo would finish before the logs fail over
	}
	time.Sleep(time.Second) // virtual time
	l.Thaw()
	l.SlowDisks(0)
	return l.awaitFailback
}

func undoRival(rival *lostTree, _ string) (end func()) {
	done, err := rival.undoThrough(rival.web)
	rival.must(err)
	return func() { rival.wantUndone(done) }
}

func TestStagedUndoUnderFaults(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		s := newUndoSite(t)
		rival := s.loseTree("rival/", 2, partValueBytes)
		faults := []undoFault{
			{name: "another large undo", strike: undoRival, refusal: "nothing was restored: its preparation was interrupted"},
			{name: "an election behind a client node", strike: killLeaderOfUndo},
			{name: "an election behind a follower", strike: killLeaderOfUndo, follower: true},
			{name: "stalled data disks", strike: stallDisksOfUndo},
		}
		if !tier.Has(tier.Long) {
			faults = faults[:2]
		}
		for i, fault := range faults {
			t.Log(fault.name)
			s.loseTree(fmt.Sprint(i, "/"), 12, partValueBytes).undoUnder(fault, rival)
		}
		s.hashEvery("100ms")
		s.awaitEqualHashes()
	})
}

func (l *lostTree) undoUnder(fault undoFault, rival *lostTree) {
	leader, follower := l.Leader("default"), l.Follower("default")
	client := l.limited
	if fault.follower {
		client = l.apiClientWithToken("root", follower)
	}
	var done api.KVRestored
	var err error
	var undoing sync.WaitGroup
	undoing.Go(func() { done, err = l.undoThrough(client) })
	l.must(wait.Retry(hop, waitTimeout, func() error { // a part takes at least virtualSyncTime
		if l.partition(leader).Index < l.index+2 {
			return errors.New("the undo has not staged two parts")
		}
		return nil
	}))
	l.rewriteEnds(leader)
	l.wantKeys(leader, node.Default, 0)

	stopWriter := l.startWriter(follower)
	defer stopWriter()
	end := fault.strike(rival, leader)
	undoing.Wait()
	stopWriter()
	end()
	if fault.refusal != "" {
		if err == nil || !strings.Contains(err.Error(), fault.refusal) {
			l.tb.Fatalf("the first attempt: %v, want %q", err, fault.refusal)
		}
		l.wantKeys(l.Leader("default"), node.Consistent, 0)
		done, err = l.undoThrough(client)
	}
	l.must(err)
	again, err := l.undoThrough(client)
	if err != nil || again.Total() > 0 {
		l.tb.Errorf("repeating the undo: %+v, %v", again, err)
	}
	l.wantUndone(done)
}

// awaitSnapshot waits until a server has a snapshot of all that it has applied.
func (s *undoSite) awaitSnapshot(name string) {
	applied := s.partition(name).AppliedIndex
	covers := func(file string) bool {
		var meta struct{ Index uint64 }
		text, err := os.ReadFile(file)
		return err == nil && json.Unmarshal(text, &meta) == nil && meta.Index >= applied
	}
	Eventually(s.tb, "a snapshot of "+name, func() error {
		files, err := filepath.Glob(filepath.Join(s.Config(name).Stores[0].Path, "raft/default/snapshots/*[0-9]/meta.json"))
		if err == nil && !slices.ContainsFunc(files, covers) {
			return fmt.Errorf("none of %q has the index %d", files, applied)
		}
		return err
	})
}

// The client sends the parts, as from a backup, so the undo outlives every server. Two servers read the stage from their own
// snapshots, and the third from the leader's.
func TestStagedUndoSurvivesRestarts(t *testing.T) {
	tier.Need(t, tier.Long) // it restarts every server
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		s := newUndoSite(t, frequentSnapshots)
		l := s.loseTree("app/", 6, 1)
		leader, absent := s.Leader("default"), s.Follower("default")
		client := s.apiClientWithToken("root", leader)
		next := api.KVEdits{Index: l.index, Stage: "backup"}
		send := func(keys ...string) api.KVRestored {
			part := next
			for _, key := range keys {
				part.Edits = append(part.Edits, api.KVEdit{Key: key, Version: &api.KVVersion{Value: []byte(l.old[key])}})
			}
			done, err := client.EditKeys(t.Context(), keysAt(l.prefix, time.Now()), part)
			s.must(err)
			next.Offset += uint64(len(keys))
			next.StagedAt = done.Index
			return done
		}
		s.Kill(absent)
		send(l.keys[:3]...)
		l.rewriteEnds(leader)
		for _, name := range s.others(absent) {
			l.wantKeys(name, node.Consistent, 0)
			s.awaitSnapshot(name)
		}
		s.restartAll()
		for _, name := range s.names {
			Eventually(t, "the restart", s.Node(name).Ready)
			l.wantKeys(name, node.Stale, 0)
		}
		client = s.web
		send(l.keys[3:]...)
		l.wantUndone(send())
		s.hashEvery("100ms")
		s.awaitEqualHashes()
	})
}
