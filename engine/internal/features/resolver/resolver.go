// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package resolver

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// ResetFile, in a store's directory, holds the reset index that allows ACLs to be bootstrapped again.
const ResetFile = "acl-bootstrap-reset"

// Options configure a Resolver.
type Options struct {
	Datacenter string
	Dir        string // of ResetFile
	// CachedSettings are the cluster's settings as the previous process cached them.
	CachedSettings map[string]string
	// LeaderPolicy queries a remote leader for its DefaultPolicy. ok is false if no leader responded.
	LeaderPolicy func(context.Context) (policy string, ok bool)
	// OwnerToken reports whether a secret is that of the machine's owner. It may be nil.
	OwnerToken func(secret string) bool
	// Node is this server's name, and Config its acl block. With Config.Enabled, SetupPending is required.
	Node         string
	Config       acl.Config
	SetupPending func() bool
	Logger       hclog.Logger
}

// Resolver implements authz.Access for a server, from the default partition.
type Resolver struct {
	replica   feature.Replica
	opts      Options
	authority acl.Authority
	cached    accessMode                 // from the settings that the last run cached
	reported  atomic.Pointer[accessMode] // by the leader after the start; nil until then

	unreplicated atomic.Pointer[error] // why Options.Config is not in the cluster's state
	refusals     refusals
	// storedSecrets is the number of tokens and queries with a secret, as this server last counted them as the leader.
	storedSecrets atomic.Int64
	// credentials are those of the auth methods. It is nil unless this server leads.
	credentials atomic.Pointer[[]methodCredential]
	// endingTokens are in the order of their expiry. It is nil unless this server leads.
	endingTokens atomic.Pointer[[]endingToken]
}

type accessMode struct{ on, allows bool }

func modeOf(set map[string]string) accessMode {
	return accessMode{on: set[settings.ACL] == "true", allows: set[settings.ACLDefault] != "deny"}
}

// New returns the resolver for the replica of the default partition. The caller must install its Hooks.
func New(r feature.Replica, o Options) *Resolver {
	a := &Resolver{replica: r, opts: o, authority: acl.Authority{Datacenter: o.Datacenter, KeyList: o.Config.Enabled && o.Config.EnableKeyListPolicy}}
	a.cached = a.restrict(modeOf(o.CachedSettings))
	return a
}

// Hooks returns the hooks to install in the replica.
func (a *Resolver) Hooks() feature.Hooks {
	return feature.Hooks{Lead: a.lead, Run: func(ctx context.Context) {
		a.askLeader(ctx)
		a.replicateConfig(ctx)
	}}
}

// lead runs the leader's tasks for one term.
func (a *Resolver) lead(ctx context.Context, l feature.Leader) {
	var tasks sync.WaitGroup
	tasks.Go(func() { a.eraseSecrets(ctx, l) })
	a.expire(ctx, l)
	tasks.Wait()
}

// DefaultPolicy returns "allow" or "deny", or the empty string if ACLs are disabled.
func DefaultPolicy(state *kv.StateMachine) string {
	switch m := modeOf(state.Settings().Set); {
	case !m.on:
		return ""
	case m.allows:
		return "allow"
	}
	return "deny"
}

func (a *Resolver) state() kv.Catalog { return a.replica.State().Catalog() }

// mode returns the ACL settings, and whether the local tokens and settings are usable. Until the node has caught up,
// they are unusable if the log, the cache or the leader suggests newer ones. ACLs then count as enabled if any of these
// sources has them enabled.
func (a *Resolver) mode() (m accessMode, usable bool) {
	s := a.replica.Status() // before the settings are read
	m = a.restrict(modeOf(a.replica.State().Settings().Set))
	if s.CaughtUp {
		return m, true
	}
	reported := a.reported.Load()
	leaderOn := reported != nil && reported.on
	if !leaderOn && m == a.cached && !s.Pending.ChangesACLs {
		return m, true
	}
	return accessMode{on: m.on || a.cached.on || leaderOn || s.Pending.EnablesACLs}, false
}

// On implements authz.Access.
func (a *Resolver) On() (on, allows bool) {
	m, _ := a.mode()
	return m.on, m.allows
}

// Provisional reports whether On returns the strictest possible settings instead of the actual ones.
func (a *Resolver) Provisional() bool {
	_, usable := a.mode()
	return !usable
}

// Uninformed reports whether the server started without a log and has not caught up, or is out of service.
func (a *Resolver) Uninformed() bool {
	s := a.replica.Status()
	return s.StartedEmpty && !s.CaughtUp || s.Err != nil
}

// Settled implements authz.Access. If the leader reports that ACLs are disabled, the node forwards requests while it
// catches up.
func (a *Resolver) Settled(ctx context.Context) error {
	if s := a.replica.Status(); s.Err != nil || s.CaughtUp {
		return s.Err
	}
	return a.replica.Await(ctx, func() bool {
		if a.replica.Status().CaughtUp {
			return true
		}
		reported := a.reported.Load() != nil
		on, _ := a.On()
		return reported && !on
	})
}

// askLeader asks the leader whether ACLs are enabled, unless the replica catches up first.
func (a *Resolver) askLeader(ctx context.Context) {
	for pause := time.Millisecond; !a.replica.Status().CaughtUp; pause = min(2*pause, 100*time.Millisecond) {
		if policy, ok := a.opts.LeaderPolicy(ctx); ok {
			a.reported.Store(&accessMode{policy != "", policy != "deny"})
			return
		}
		if !retry.Sleep(ctx, pause) {
			return
		}
	}
}

// usableMode returns the ACL settings if tokens may be resolved from the local state.
func (a *Resolver) usableMode(ctx context.Context) (accessMode, error) {
	if m, usable := a.mode(); usable {
		return m, a.replica.Status().Err
	}
	err := a.replica.Readable(ctx)
	m, _ := a.mode()
	return m, err
}

// Who implements authz.Access. An unknown token may be new, so it is looked up again in a state as recent as the
// leader's. The owner token does not depend on the state.
func (a *Resolver) Who(ctx context.Context, secret string) (*acl.Identity, error) {
	defer telemetry.Process().ConsulTimer("acl.ResolveToken").Stop()
	m, unusable := a.usableMode(ctx)
	if unusable == nil {
		if !m.on { // the node has just caught up
			return nil, nil // the identity with every permission
		}
		if id, err := a.authority.Resolve(a.state(), secret, m.allows); err == nil {
			return id, nil
		}
		if a.opts.Config.IsInitialManagement(secret) && a.initialTokenMissing() { // it may not be written yet
			return acl.Manager(acl.InitialManagementName), nil
		}
	}
	if id := a.opts.Config.Recovery(a.opts.Node, secret); id != nil {
		return id, nil
	}
	if owner := a.opts.OwnerToken; owner != nil && secret != "" && owner(secret) {
		return acl.Manager(acl.OwnerName), nil
	}
	if unusable != nil {
		return nil, unusable
	}
	all, _, err := a.replica.Catalog(ctx, contract.Default)
	if err == nil {
		m, err = a.usableMode(ctx)
	}
	if err != nil {
		return nil, err
	}
	return a.authority.Resolve(all, secret, m.allows)
}

// Expire does nothing, because a server resolves every token from its current state.
func (a *Resolver) Expire(string) {}

// Exists reports whether the local state has a token with this secret. It does not block.
func (a *Resolver) Exists(_ context.Context, secret string) bool {
	_, ok := a.state().Aliased(kv.ACL, acl.HashSecret(secret))
	return ok
}

// Accessor returns the accessor ID of a token in this server's data, or the empty string.
func (a *Resolver) Accessor(secret string) string {
	token, _ := a.state().Aliased(kv.ACL, acl.HashSecret(secret))
	return strings.TrimPrefix(token.Name, acl.TokenPrefix)
}

// Holder implements authz.Access.
func (a *Resolver) Holder(ctx context.Context, hash string) (*acl.Identity, error) {
	m, err := a.usableMode(ctx)
	if err != nil {
		return nil, err
	}
	return a.authority.ResolveHash(a.state(), hash, m.allows)
}

// Again implements authz.Access.
func (a *Resolver) Again() (number uint64, forget func()) {
	path := filepath.Join(a.opts.Dir, ResetFile)
	b, err := vfs.OS{}.ReadFile(path)
	if err == nil {
		number, err = strconv.ParseUint(strings.TrimSpace(string(b)), 10, 64)
	}
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			a.opts.Logger.Warn("cannot read the file that allows another ACL bootstrap", "file", path, "error", err)
		}
		return 0, func() {}
	}
	return number, func() {
		if err := (vfs.OS{}).Remove(path); err != nil {
			a.opts.Logger.Warn("cannot remove the file that allows another ACL bootstrap: remove it manually", "file", path, "error", err)
		}
	}
}
