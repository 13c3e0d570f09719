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
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// ResetFile has the number in a store's directory for which a first token is made once more.
const ResetFile = "acl-bootstrap-reset"

// access implements httpapi.Access from the partition "default", which every server has.
type access struct {
	n         *Node
	authority acl.Authority
	cached    accessMode                 // from the settings that the last run cached
	reported  atomic.Pointer[accessMode] // by the leader after the start; nil until then
}

type accessMode struct{ on, allows bool }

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
	return &access{n: n, authority: acl.Authority{Datacenter: n.cfg.datacenter()}, cached: modeOf(cached)}
}

func (a *access) partition() *partition { return a.n.partitions["default"] }

func (a *access) state() kv.Catalog { return a.partition().machine.Catalog() }

// mode returns the ACL settings, and whether the local tokens and settings are usable. Until the node has caught up
// they are not if the log, the cache or the leader suggests newer ones. ACLs then count as enabled if any of these says so.
func (a *access) mode() (m accessMode, usable bool) {
	p := a.partition()
	caughtUp := p.fresh.caughtUp.Load() // before the settings are read
	m = modeOf(p.machine.Settings().Set)
	if caughtUp {
		return m, true
	}
	reported := a.reported.Load()
	leaderOn := reported != nil && reported.on
	if !leaderOn && m == a.cached && !p.fresh.logChangesACLs.Load() {
		return m, true
	}
	return accessMode{on: m.on || a.cached.on || leaderOn || p.fresh.logEnablesACLs.Load()}, false
}

// On implements httpapi.Access.
func (a *access) On() (on, allows bool) {
	m, _ := a.mode()
	return m.on, m.allows
}

// Provisional reports whether On returns the strictest possible settings instead of the actual ones.
func (a *access) Provisional() bool {
	_, usable := a.mode()
	return !usable
}

// Uninformed reports whether the server started without a log and has not caught up, or is quarantined.
func (a *access) Uninformed() bool {
	p := a.partition()
	return p.fresh.startedBlank && !p.fresh.caughtUp.Load() || p.quarantined.Load() != nil
}

// Settled implements httpapi.Access. Without ACLs the leader's word is enough, so the node forwards requests while it catches up.
func (a *access) Settled(ctx context.Context) error {
	p := a.partition()
	if err := p.inService(); err != nil {
		return err
	}
	return p.awaitState(ctx, a.n.cfg.RetryWindow, func() bool {
		if p.fresh.caughtUp.Load() {
			return true
		}
		reported := a.reported.Load() != nil
		on, _ := a.On()
		return reported && !on
	})
}

// settle asks the leader whether clients need rights.
func (a *access) settle(ctx context.Context) {
	p := a.partition()
	for pause := time.Millisecond; !p.fresh.caughtUp.Load() && !a.has(ctx, p); pause = min(2*pause, 100*time.Millisecond) {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
	}
	a.expire(ctx, p)
}

func (a *access) has(ctx context.Context, p *partition) bool {
	v := p.view.Load()
	if v.self || v.addr == "" || p.running.Load() == nil {
		return v.self && v.ready
	}
	w, err := p.greet(ctx, peernet.NodeOf(v.id), v.addr)
	leads := err == nil && w.Leads || errors.Is(err, peernet.ErrRejected) && p.takesCalls(ctx, peernet.Peer{ID: v.id, Addr: v.addr})
	if !leads {
		return false
	}
	a.reported.Store(&accessMode{w.ACL != "", w.ACL != "deny"}) // the first release reports nothing, and has no ACLs
	return true
}

// takesCalls tells whether a leader has nothing against this node. If it refuses a hello all the same, it runs
// the first program, which cannot lead where clients need rights.
func (p *partition) takesCalls(ctx context.Context, leader peernet.Peer) bool {
	conn, err := p.net.Dial(ctx, leader, peernet.KindForward)
	if err == nil {
		_ = conn.Close() // nothing was sent
	}
	return err == nil
}

// usableMode returns the ACL settings if tokens may be resolved from the local state.
func (a *access) usableMode(ctx context.Context) (accessMode, error) {
	if m, usable := a.mode(); usable {
		return m, a.partition().inService()
	}
	err := a.partition().readable(ctx)
	m, _ := a.mode()
	return m, err
}

// Who implements httpapi.Access. A token that this node does not have may be a new one: the leader knows.
// The owner token does not depend on the state.
func (a *access) Who(ctx context.Context, secret string) (*acl.Identity, error) {
	m, unusable := a.usableMode(ctx)
	if unusable == nil {
		if !m.on { // the node has just caught up
			return nil, nil //nolint:nilnil // the identity with every permission
		}
		if id, err := a.authority.Who(a.state(), secret, m.allows); err == nil {
			return id, nil
		}
	}
	if owner := a.n.cfg.OwnerToken; owner != nil && secret != "" && owner(secret) {
		return acl.Manager(acl.OwnerName), nil
	}
	if unusable != nil {
		return nil, unusable
	}
	all, _, err := a.n.Catalog(ctx, "default", contract.Default)
	if err == nil {
		m, err = a.usableMode(ctx)
	}
	if err != nil {
		return nil, err
	}
	return a.authority.Who(all, secret, m.allows)
}

// Holder implements httpapi.Access.
func (a *access) Holder(ctx context.Context, hash string) (*acl.Identity, error) {
	m, err := a.usableMode(ctx)
	if err != nil {
		return nil, err
	}
	return a.authority.Holder(a.state(), hash, m.allows)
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
