// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// ResetFile has the number in a store's directory for which a first token is made once more.
const ResetFile = "acl-bootstrap-reset"

// access implements httpapi.Access from the partition "default", which every server has.
type access struct {
	n         *Node
	authority acl.Authority
	mode      atomic.Pointer[accessMode] // by the settings that this node has applied
	told      atomic.Pointer[toldMode]   // nil once it has applied as much as the leader had
	settled   chan struct{}              // closed once the node knows what was decided while it was away
}

type accessMode struct{ on, allows bool }

// toldMode is what the leader said.
type toldMode struct {
	accessMode
	index uint64 // the partition's, by then
}

func modeOf(set map[string]string) accessMode {
	return accessMode{on: set[kv.SettingACL] == "true", allows: set[kv.SettingACLDefault] != "deny"}
}

// policy is what a leader says of its mode.
func (m accessMode) policy() string {
	switch {
	case !m.on:
		return ""
	case m.allows:
		return "allow"
	}
	return "deny"
}

// newAccess begins with the settings that the last run left.
func newAccess(n *Node, cached map[string]string) *access {
	a := &access{n: n, authority: acl.Authority{Datacenter: n.cfg.datacenter()}, settled: make(chan struct{})}
	a.set(cached)
	return a
}

// set takes over settings that this node has applied.
func (a *access) set(set map[string]string) {
	m := modeOf(set)
	a.mode.Store(&m)
}

func (a *access) state() kv.Catalog { return a.n.partitions["default"].machine.Catalog() }

// On implements httpapi.Access. While this node catches up, the settings that it applies are those of the past.
func (a *access) On() (on, allows bool) {
	if t := a.told.Load(); t != nil {
		if a.n.partitions["default"].machine.Index() < t.index {
			return t.on, t.allows
		}
		a.told.Store(nil)
	}
	m := a.mode.Load()
	return m.on, m.allows
}

// Settled implements httpapi.Access.
func (a *access) Settled(ctx context.Context) error {
	select {
	case <-a.settled:
		return nil
	default:
	}
	bound, cancel := context.WithTimeout(ctx, a.n.cfg.RetryWindow)
	defer cancel()
	select {
	case <-a.settled:
		return nil
	case <-bound.Done():
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return httpapi.ErrNoLeader
	}
}

// settle asks the leader whether clients need rights.
func (a *access) settle(ctx context.Context) {
	p := a.n.partitions["default"]
	for pause := time.Millisecond; !a.has(ctx, p); pause = min(2*pause, 100*time.Millisecond) {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
	}
	close(a.settled)
	a.expire(ctx, p)
}

func (a *access) has(ctx context.Context, p *partition) bool {
	v := p.view.Load()
	if v.self || v.addr == "" || p.running.Load() == nil {
		return v.self && v.ready
	}
	w, err := p.greet(ctx, nodeOf(v.id), v.addr)
	if errors.Is(err, errForeign) {
		return p.takesCalls(ctx, peer{v.id, v.addr})
	}
	if err != nil || !w.Leads {
		return false
	}
	a.told.Store(&toldMode{accessMode{w.ACL != "", w.ACL != "deny"}, w.Index}) // an older program says neither, and asks nobody
	return true
}

// takesCalls tells whether a leader has nothing against this node. If it refuses a hello all the same, it runs
// the first program, which cannot lead where clients need rights.
func (p *partition) takesCalls(ctx context.Context, leader peer) bool {
	conn, err := p.mux.dial(ctx, leader, route{connForward, p.name})
	if err == nil {
		_ = conn.Close() // nothing was sent
	}
	return err == nil
}

// Who implements httpapi.Access. A token that this node does not have may be a new one: the leader knows.
func (a *access) Who(ctx context.Context, secret string) (*acl.Identity, error) {
	_, allows := a.On()
	id, err := a.authority.Who(a.state(), secret, allows)
	if err == nil {
		return id, nil
	}
	if owner := a.n.cfg.OwnerToken; owner != nil && owner(secret) {
		return acl.Manager(acl.OwnerName), nil
	}
	all, fresh := a.newest(ctx)
	if fresh != nil {
		return nil, fresh
	}
	return a.authority.Who(all, secret, allows)
}

// newest is the catalog with all that was acknowledged. A node that has just started may not even know yet that there is one.
func (a *access) newest(ctx context.Context) (kv.Catalog, error) {
	if t := a.told.Load(); t != nil {
		a.n.partitions["default"].catchUpTo(ctx, t.index, a.n.cfg.RetryWindow)
	}
	all, _, err := a.n.Catalog(ctx, "default", httpapi.Default)
	return all, err
}

// Holder implements httpapi.Access.
func (a *access) Holder(_ context.Context, hash string) (*acl.Identity, error) {
	_, allows := a.On()
	return a.authority.Holder(a.state(), hash, allows)
}

// Again implements httpapi.Access.
func (a *access) Again() (number uint64, forget func()) {
	path := filepath.Join(a.n.cfg.Stores[0].Path, ResetFile)
	b, err := os.ReadFile(path)
	if err == nil {
		number, err = strconv.ParseUint(strings.TrimSpace(string(b)), 10, 64)
	}
	if err != nil {
		return 0, func() {}
	}
	return number, func() {
		if err := os.Remove(path); err != nil {
			a.n.log.Warn("a file is left that allows another first token: remove it", "file", path, "error", err)
		}
	}
}

const (
	expireEvery = time.Minute
	expireMost  = 100 // at a time
)

// expire deletes tokens that are not good any more. Nobody waits for that: they are refused by their time.
func (a *access) expire(ctx context.Context, p *partition) {
	tick := time.NewTicker(expireEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		if v := p.view.Load(); !v.self || !v.ready || !modeOf(p.machine.Settings().Set).on {
			continue
		}
		var ops []kv.TxnOp
		for _, o := range a.state().Objects(kv.ACL, acl.TokenPrefix) {
			t := acl.Decode[api.ACLToken](&o)
			if t.ExpirationTime != nil && time.Now().After(*t.ExpirationTime) && len(ops) < expireMost {
				ops = append(ops, kv.ACL.Delete(o.Name))
			}
		}
		if len(ops) == 0 {
			continue
		}
		cmd, err := kv.ChangeObjects(ops...)
		if err == nil {
			_, err = a.n.Apply(ctx, "default", cmd)
		}
		if err != nil {
			a.n.log.Debug("expired tokens are still there", "error", err)
		}
	}
}
