// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// During an outage, a client node accepts changes under the ACL settings that it assumes. The servers cannot
// catch a wrong assumption, because a node's certificate is enough to remove its services or to fail them. Each such change
// therefore records the permissions that it needs, and the state that it replaces. The agent writes nothing to the catalog
// until it has checked those permissions under the cluster's settings, and has undone what they refuse.

// maxClaimBytes limits the claims for one service. Beyond it, the changes stand only if the cluster has no ACLs.
const maxClaimBytes = 8 << 10

var (
	errUnverified    = errors.New("no ready server has confirmed the cluster's ACL settings")
	errUndoable      = errors.New("nothing was changed: earlier changes of this service or check await the verification of their tokens, which needs a leader")
	errTooManyClaims = errors.New("the changes needed too many different tokens and permissions to check them")
)

// A claim is a permission of a token on a service or, if Service is empty, on a node.
type claim struct {
	Token    string `json:",omitempty"` // empty for the node's default token
	Service  string `json:",omitempty"`
	Node     string `json:",omitempty"`
	ReadOnly bool   `json:",omitempty"`
}

// bytes estimates the size of a claim.
func (c claim) bytes() int { return 64 + len(c.Token) + len(c.Service) + len(c.Node) }

func (c claim) check(id *acl.Identity) error {
	access := aclrules.Write
	if c.ReadOnly {
		access = aclrules.Read
	}
	if c.Service != "" {
		return id.Check(aclrules.Service, c.Service, access)
	}
	return id.Check(aclrules.Node, c.Node, access)
}

// Claims are the permissions that one request needs. The zero value is ready, and a nil *Claims records nothing.
type Claims struct{ all []claim }

// Add records a permission on a node or a service.
func (c *Claims) Add(resource aclrules.Resource, name string, access aclrules.Access) {
	switch {
	case c == nil:
	case resource == aclrules.Service:
		c.all = append(c.all, claim{Service: name, ReadOnly: access == aclrules.Read})
	default:
		c.all = append(c.all, claim{Node: name, ReadOnly: access == aclrules.Read})
	}
}

// unverified describes the changes of one service, or of the node's own checks, that await verification. It is immutable.
type unverified struct {
	Before   *file // the state before the first of them
	Claims   []claim
	Overflow bool `json:",omitempty"` // claims were dropped

	defined *servicedef.Set // the definitions at the time of Before; nil after a restart
}

// with returns u with one more claim, or u itself if that adds nothing.
func (u *unverified) with(c claim) *unverified {
	if u.Overflow || slices.Contains(u.Claims, c) {
		return u
	}
	size := c.bytes()
	for _, earlier := range u.Claims {
		size += earlier.bytes()
	}
	if size > maxClaimBytes {
		return &unverified{Before: u.Before, Overflow: true, defined: u.defined}
	}
	return &unverified{Before: u.Before, Claims: append(slices.Clip(u.Claims), c), defined: u.defined}
}

// covers reports whether undoing the changes would affect an entry of a service.
func (u *unverified) covers(k key, service string) bool {
	return SameID(service, u.Before.ID) || k.table == checkTable && slices.ContainsFunc(u.Before.Checks, func(c savedCheck) bool {
		return SameID(c.Definition.CheckID, k.id)
	})
}

// claimLocked must precede each change that a caller makes to a service or its checks.
func (a *Agent) claimLocked(by *Caller, service string) {
	if by == nil || by.Claims == nil {
		return
	}
	u := a.mu.unverified[service]
	if u == nil {
		u = &unverified{Before: a.filesLocked(service)[service], defined: a.mu.defined}
	}
	token := a.ownToken(by)
	for _, c := range by.Claims.all {
		c.Token = token
		u = u.with(c)
	}
	a.mu.unverified[service] = u
}

// undoableLocked reports whether undoing the unverified changes would affect one of some entries.
func (a *Agent) undoableLocked(entries []key) bool {
	for _, u := range a.mu.unverified {
		for _, k := range entries {
			service := k.id
			if k.table == checkTable {
				service = Owners{a}.ServiceOfCheck(k.id)
			}
			if u.covers(k, service) {
				return true
			}
		}
	}
	return false
}

// verifyFor precedes a change of some entries, and tries briefly to remove the reason for errUndoable.
func (a *Agent) verifyFor(ctx context.Context, by *Caller, entries ...key) {
	a.mu.Lock()
	blocked := len(a.mu.unverified) > 0 && errors.Is(a.permitLocked(by, entries...), errUndoable)
	a.mu.Unlock()
	if blocked {
		ctx, cancel := context.WithTimeout(ctx, leaderWait)
		defer cancel()
		_ = a.verify(ctx) // permitLocked refuses the change if this has failed
	}
}

// verify keeps the unverified changes of each service if the cluster permits all of them, and undoes them otherwise.
func (a *Agent) verify(ctx context.Context) error {
	a.mu.Lock()
	if len(a.mu.unverified) == 0 {
		a.mu.Unlock()
		return nil
	}
	all := maps.Clone(a.mu.unverified)
	a.mu.Unlock()
	if a.cfg.ResolveCurrent == nil {
		return errUnverified
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	resolved := map[string]*acl.Identity{}
	for service, u := range all {
		refusal := a.checkClaims(ctx, u, resolved)
		if refusal != nil && !acl.Refused(refusal) && !errors.Is(refusal, errTooManyClaims) {
			return refusal
		}
		if a.conclude(service, u, refusal == nil) && refusal != nil {
			a.cfg.Logger.Warn("undid the changes that this node accepted before it knew the cluster's ACL settings", "service", service, "error", refusal)
		}
	}
	return nil
}

// checkClaims uses and extends resolved, which has identities by secret.
func (a *Agent) checkClaims(ctx context.Context, u *unverified, resolved map[string]*acl.Identity) error {
	if u.Overflow {
		id, err := a.cfg.ResolveCurrent(ctx, "")
		if err == nil && id != nil {
			return errTooManyClaims
		}
		return err
	}
	for _, c := range u.Claims {
		secret := cmp.Or(c.Token, a.cfg.Tokens.Token(acl.TokenDefault))
		if _, known := resolved[secret]; !known {
			id, err := a.cfg.ResolveCurrent(ctx, secret)
			if err != nil {
				return err
			}
			resolved[secret] = id
		}
		if err := c.check(resolved[secret]); err != nil {
			return err
		}
	}
	return nil
}

// conclude keeps or undoes the changes of a service. It returns false instead if u no longer describes them.
func (a *Agent) conclude(service string, u *unverified, keep bool) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.unverified[service] != u {
		return false
	}
	delete(a.mu.unverified, service)
	a.mu.clock++
	a.unsavedLocked(service)
	if !keep {
		a.restoreLocked(service, u.Before)
		// A file has no tokens of definitions. Only a reload or a restart since Before overrides what clients had changed.
		a.defineEntriesLocked(func(k key, owner string, configured bool) bool {
			orphan := k.table == checkTable && owner != "" && a.mu.services[owner] == nil
			return u.covers(k, owner) && !orphan && (configured || u.defined != a.mu.defined)
		})
	}
	return true
}

// restoreLocked returns a service and its checks to the content of a file. It removes the entries that have taken their IDs.
func (a *Agent) restoreLocked(id string, f *file) {
	ch := &change{}
	for _, c := range a.checksOfLocked(id) {
		a.putCheckLocked(ch, c.def.CheckID, nil)
	}
	switch {
	case f.Service != nil:
		if other, taken := a.sameServiceLocked(id); taken && other != id {
			a.putServiceLocked(ch, other, nil)
		}
		a.putServiceLocked(ch, id, f.restore(a.cfg.Node))
	case a.mu.services[id] != nil:
		a.putServiceLocked(ch, id, nil)
	}
	for _, c := range f.Checks {
		for _, other := range slices.Clone(a.mu.checkIDs[FoldID(c.Definition.CheckID)]) {
			a.putCheckLocked(ch, other, nil)
		}
		a.putCheckLocked(ch, c.Definition.CheckID, c.restore(a.cfg.Node))
	}
}
