// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package enrollment

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/authority"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// A Delegator is an Issuer that may lack the key of its CA, and then leaves the signing to the server's own authority.
type Delegator interface {
	// Delegation returns the terms of the certificates, and whether the authority must sign them. It may wait for a disk.
	Delegation() (_ authority.Terms, delegates bool)
	// KeyFault returns why it delegates although it has a file for that key, or nil. It may wait for a disk.
	KeyFault() error
}

// AuthorityOptions configure an Authority.
type AuthorityOptions struct {
	Node   string
	Issuer Delegator
	// Dir contains KeyFile.
	Dir string
	// Replica is that of the default partition.
	Replica feature.Replica
	// Servers returns the names of the members of the raft configuration.
	Servers func() []string
	// SetupPending reports whether writing a setting would complete the cluster's setup.
	SetupPending func() bool
	// EncryptsGossip is as in Cluster.
	EncryptsGossip bool
	// ResolveToken is as in Options.
	ResolveToken func(ctx context.Context, secret string) (*acl.Identity, error)
	Logger       hclog.Logger
}

const (
	// maintainEvery is how often the list of authorities is checked while the settings do not change.
	maintainEvery = 10 * time.Second
	// retryEvery is the delay after a failure.
	retryEvery = time.Second
	// settleTime is the shortest delay between two checks.
	settleTime = 100 * time.Millisecond
)

// An Authority is the enrollment authority of this server. It creates and replaces it, retires the authorities of removed servers, and
// drops those whose certificates have expired. The key exists only in this value and in KeyFile.
type Authority struct {
	opts AuthorityOptions
	wake chan struct{} // Wake → Run; depth 1; never closed
	held *heldKey      // nil until the file was read; used by Run only

	signer   atomic.Pointer[authority.Signer] // nil while the server has none
	open     atomic.Bool                      // a certificate needs no credential
	failure  atomic.Pointer[error]
	keyFault atomic.Pointer[api.Problem] // see Delegator.KeyFault
}

// NewAuthority returns an Authority, which has no signer before Run.
func NewAuthority(o AuthorityOptions) *Authority {
	return &Authority{opts: o, wake: make(chan struct{}, 1)}
}

// Wake reports that the settings have changed. It does not block. a may be nil.
func (a *Authority) Wake() {
	if a == nil {
		return
	}
	select {
	case a.wake <- struct{}{}:
	default:
	}
}

// Run maintains the authorities until ctx is done. It does not return while a disk hangs.
func (a *Authority) Run(ctx context.Context) {
	for {
		pause, idle := settleTime, maintainEvery
		switch err := a.maintain(ctx); {
		case ctx.Err() != nil:
			return
		case err == nil:
			a.failure.Store(nil)
		case errors.Is(err, contract.ErrNoLeader), errors.Is(err, contract.ErrNotReady): // reported elsewhere
			idle = retryEvery
		default:
			pause, idle = retryEvery, 0
			if a.failure.Swap(&err) == nil {
				a.opts.Logger.Warn("this server cannot issue the certificates of client nodes", "error", err)
			}
		}
		if !retry.Sleep(ctx, pause) || !retry.SleepOrWake(ctx, idle, a.wake) {
			return
		}
	}
}

func (a *Authority) maintain(ctx context.Context) error {
	a.noteKeyFault(a.opts.Issuer.KeyFault())
	if !a.opts.Replica.Status().CaughtUp || a.opts.SetupPending() {
		return contract.ErrNotReady
	}
	terms, signs := a.opts.Issuer.Delegation()
	a.noteOpen(signs && terms.Open && !a.opts.EncryptsGossip && a.admitsAnonymous(ctx))
	state := a.opts.Replica.State()
	if a.held == nil {
		held, err := readKey(a.opts.Dir)
		if err != nil {
			return err
		}
		a.held = &held
	}
	now := time.Now()
	set := state.Settings().Set // before the servers, which then include that of every authority
	p := situation{settings: set, self: a.opts.Node, servers: a.opts.Servers(), held: a.held.id, signs: signs, ttl: terms.TTL, now: now}.plan()
	if p.keep.Cert != nil {
		a.signer.Store(&authority.Signer{Authority: p.keep, Key: a.held.key})
	} else {
		a.signer.Store(nil)
	}
	if !p.create {
		return a.apply(ctx, p.change)
	}
	signer, err := authority.New(a.opts.Node, terms, now)
	if err != nil {
		return err
	}
	if err := writeKey(a.opts.Dir, signer.Key); err != nil {
		return err
	}
	a.held = &heldKey{id: signer.ID(), key: signer.Key}
	p.change.Add(signer.Authority)
	if err := a.apply(ctx, p.change); err != nil {
		return err
	}
	a.signer.Store(signer)
	a.opts.Logger.Named("audit").Info("created an enrollment authority", "id", signer.ID(), "valid_until", signer.Cert.NotAfter.UTC().Format(time.RFC3339))
	return nil
}

func (a *Authority) apply(ctx context.Context, change authority.Change) error {
	if len(change) == 0 {
		return nil
	}
	res, err := a.opts.Replica.Apply(ctx, kv.Command{Op: kv.OpSettings, Settings: change})
	if err != nil {
		return fmt.Errorf("changing the list of authorities: %w", err)
	}
	if res.Code != kv.CodeOK {
		return fmt.Errorf("changing the list of authorities: %s", res.Message)
	}
	return nil
}

// trusted returns the authorities in this server's state.
func (a *Authority) trusted() authority.List {
	return authority.In(a.opts.Replica.State().Settings().Set)
}

// current returns the signer, or why the server has none. a may be nil.
func (a *Authority) current() (*authority.Signer, error) {
	pending := errors.New("its enrollment authority is not ready yet")
	if a == nil {
		return nil, pending
	}
	if signer := a.signer.Load(); signer != nil {
		if listed, ok := a.trusted().Find(signer.ID()); ok && listed.Active() { // Run may not have seen the change yet
			return signer, nil
		}
	}
	if p := a.Problem(); p != nil {
		return nil, &enrollproto.Refusal{Why: p.What + ": " + p.Why, Next: p.Next + ".", Temporary: true}
	}
	return nil, pending
}

var openEnrollment = profile.Weakness{
	Flaw: profile.OpenEnrollment, What: "anyone who reaches the server port can obtain the certificate of a client node",
	Why:  "auto_encrypt.allow_tls is set, the cluster has no gossip key, and a request without a token has node:write",
	Next: `Set encrypt on all nodes, or enable ACLs with default_policy = "deny" and no such permission for the anonymous token`,
}

// admitsAnonymous reports whether ACLs let a request without a token enroll under some name.
func (a *Authority) admitsAnonymous(ctx context.Context) bool {
	id, err := a.opts.ResolveToken(ctx, "")
	if err != nil {
		return false // such a request fails too
	}
	return id.MaySome(aclrules.Node, aclrules.Write) || id.MaySome(aclrules.Enroll, aclrules.Write)
}

// noteOpen records whether a certificate needs no credential.
func (a *Authority) noteOpen(open bool) {
	if !a.open.Swap(open) && open {
		a.opts.Logger.Warn(openEnrollment.String(), "next", openEnrollment.Next)
	}
}

// Weakness returns a notice if a certificate needs no credential, or nil. a may be nil.
func (a *Authority) Weakness() *api.Problem {
	if a == nil || !a.open.Load() {
		return nil
	}
	return new(openEnrollment.Problem())
}

// noteKeyFault records why the key of the CA is not usable, and logs each new reason.
func (a *Authority) noteKeyFault(err error) {
	if err == nil {
		a.keyFault.Store(nil)
		return
	}
	p := &api.Problem{
		Kind: string(health.Certificate), What: "the server cannot use the key of its CA, so its enrollment authority signs for client nodes",
		Why: err.Error(), Next: "Correct that file, or delete it to keep the key offline",
	}
	if previous := a.keyFault.Swap(p); previous == nil || previous.Why != p.Why {
		a.opts.Logger.Warn(p.What, "error", err, "next", p.Next)
	}
}

// KeyProblem returns why the server cannot use the key of its CA although it has the file, or nil. a may be nil.
func (a *Authority) KeyProblem() *api.Problem {
	if a == nil {
		return nil
	}
	p := a.keyFault.Load()
	if p == nil {
		return nil
	}
	return new(*p)
}

// Problem returns why the server cannot maintain its authority, or nil. a may be nil.
func (a *Authority) Problem() *api.Problem {
	if a == nil {
		return nil
	}
	failure := a.failure.Load()
	if failure == nil {
		return nil
	}
	return &api.Problem{
		Kind: string(health.Certificate), What: "the server cannot issue the certificates of client nodes", Why: (*failure).Error(),
		Next: "Check the disk of its data directory. If there are too many authorities, run holdfast tls authority rotate -drop",
	}
}

// Status returns the server's authority, or nil if it has none. a may be nil.
func (a *Authority) Status() *api.Authority {
	if a == nil {
		return nil
	}
	signer := a.signer.Load()
	if signer == nil {
		return nil
	}
	return &api.Authority{ID: signer.ID(), ExpiresAt: signer.Cert.NotAfter}
}
