// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package explainhttp

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

const (
	// lockName is the key below its prefix that holdfast lock and a semaphore use.
	lockName = ".lock"
	// maxLag is how long a follower may take to catch up with the leader.
	maxLag = 3 * time.Second
	// keyEffort is that of visiting a key, in the unit of cpugate.Work.Spend, and holderBytes the size of a holder's JSON.
	keyEffort, holderBytes = 32, 384
)

// Lock explains the lock on a key, or the one below it if that has more to tell. With ?recurse, it lists the locks under a prefix.
func (e *Endpoints) Lock(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	ctx, key := r.Context(), r.URL.Query().Get("key")
	if p.Recurse {
		return e.list(w, r, p, key)
	}
	if key == "" {
		return request.BadRequest("Missing key name: specify ?key")
	}
	keys := []string{key}
	if clean := api.LockKey(key); clean != key && clean != "" {
		keys = append(keys, clean)
	}
	if !isShared(key) {
		keys = append(keys, api.LockKey(key+"/"+lockName))
	}
	var best *api.LockExplanation
	for _, key := range keys {
		if request.Denied(e.guard.Check(ctx, aclrules.Key, key, aclrules.Read)) {
			continue
		}
		one, err := e.explainLock(ctx, p, key)
		if err != nil {
			return err
		}
		if best == nil || relevance(one) > relevance(best) {
			best = one
		}
	}
	if best == nil {
		return e.denial(ctx, key)
	}
	return request.WriteResult(w, r, p, best, len(best.Holders)*holderBytes)
}

// denial returns the error for a key that the caller was not permitted to read.
func (e *Endpoints) denial(ctx context.Context, key string) error {
	if err := e.guard.Check(ctx, aclrules.Key, key, aclrules.Read); err != nil {
		return err
	}
	return acl.ErrDenied // the token has changed meanwhile
}

func isShared(key string) bool { return strings.HasSuffix(key, "/"+lockName) }

// relevance ranks the keys that a request may mean.
func relevance(l *api.LockExplanation) int {
	switch {
	case len(l.Holders) > 0, l.Limit > 0:
		return 4
	case l.Delay > 0:
		return 3
	case l.LastLoss != nil, l.LockIndex > 0:
		return 2
	case l.Exists:
		return 1
	}
	return 0
}

func (e *Endpoints) explainLock(ctx context.Context, p *request.Params, key string) (*api.LockExplanation, error) {
	lock, err := e.guard.Lock(ctx, p.Partition, key, p.Consistency(), maxLag)
	if err != nil {
		return nil, err
	}
	out := &api.LockExplanation{Key: key, Exists: lock.Entry != nil, Delay: lock.Delay, Holders: []api.LockHolder{}}
	var holders []string
	switch entry := lock.Entry; {
	case entry == nil:
	case entry.Session != "":
		out.LockIndex, holders = entry.LockIndex, []string{entry.Session}
	case isShared(key) && isSemaphore(entry):
		s, err := e.semaphore(ctx, p.Partition, entry)
		if err != nil {
			return nil, err
		}
		out.Limit, out.Waiting, holders = s.Limit, len(s.Waiters), s.Holders
	default:
		out.LockIndex = entry.LockIndex
	}
	for _, id := range holders {
		session, err := e.session(ctx, p.Partition, id)
		if err != nil {
			return nil, err
		}
		out.Holders = append(out.Holders, api.LockHolder{ID: id, Session: session, Since: lock.Since})
	}
	return out, e.addLastLoss(ctx, p.Partition, out)
}

// addLastLoss adds the newest event about the lock that the caller may read.
func (e *Endpoints) addLastLoss(ctx context.Context, partition string, out *api.LockExplanation) error {
	t, err := e.guard.Events(ctx, api.TimelineQuery{Kinds: []api.TimelineKind{api.TimelineLock}, Subject: out.Key, Exact: true})
	if err != nil {
		return err
	}
	if t.Withheld != "" {
		out.Incomplete = "the timeline could not be read, so it is unknown how earlier holders lost the lock: " + t.Withheld
	}
	for i := range t.Events {
		if t.Events[i].Partition == partition {
			out.LastLoss = &t.Events[i]
		}
	}
	return nil
}

func pairOf(e *kv.Entry) api.KVPair {
	return api.KVPair{Key: e.Key, Value: e.Value, Flags: e.Flags, Session: e.Session}
}

func isSemaphore(e *kv.Entry) bool {
	_, ok := api.SemaphoreOf(e.Key, []api.KVPair{pairOf(e)})
	return ok
}

// semaphore reads the contenders of a semaphore. Like session, it reads this node's state, which Guard.Lock has brought up to date.
func (e *Endpoints) semaphore(ctx context.Context, partition string, shared *kv.Entry) (api.Semaphore, error) {
	keys, _, err := e.guard.Keys(ctx, partition, strings.TrimSuffix(shared.Key, lockName), contract.Stale, 0)
	if err != nil {
		return api.Semaphore{}, err
	}
	work := cpugate.Begin(ctx)
	defer work.Done()
	visit := func() bool {
		err = work.Spend(keyEffort)
		return err == nil
	}
	pairs := []api.KVPair{pairOf(shared)}
	for entry := range keys.Entries("/", "", visit, new(bool)) {
		if entry.Session != "" && entry.Key != shared.Key {
			pairs = append(pairs, pairOf(&entry))
		}
	}
	s, _ := api.SemaphoreOf(shared.Key, pairs) // the caller has checked the key
	return s, err
}

// session returns nil if the caller may not read a session.
func (e *Endpoints) session(ctx context.Context, partition, id string) (*api.Session, error) {
	a, _, err := e.guard.Read(ctx, partition, kv.Query{Kind: kv.QuerySession, Key: id}, contract.Stale)
	if err != nil || len(a.Entries) == 0 {
		return nil, err
	}
	s, err := kv.SessionOf(&a.Entries[0])
	return new(request.SessionOf(&s)), err
}
