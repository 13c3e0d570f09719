// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package publisher

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// spareTokens is by how much a session's tokens may exceed twice the number that it used at its last full check.
const spareTokens = 64

// tokens records the identities under which a session has authorized its subscriptions. Access returns the same pointer while
// the permissions of a token are unchanged, so a write to other tokens neither wakes the session nor evaluates a rule.
type tokens struct {
	// These belong to the session's writer.
	checked uint64 // the ACL index at which the identities were last compared
	limit   int    // beyond it, a full check drops the tokens of ended subscriptions; 0 until the update after such a check

	mu struct {
		sync.Mutex
		seen map[heldToken]struct{}
		held []heldToken // the keys of seen; only appended to or replaced, so that it can be read without the lock
	}
}

type heldToken struct {
	alias string
	who   *acl.Identity
}

func (t *tokens) add(h heldToken) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, seen := t.mu.seen[h]; seen {
		return
	}
	if t.mu.seen == nil {
		t.mu.seen = map[heldToken]struct{}{}
	}
	t.mu.seen[h] = struct{}{}
	t.mu.held = append(t.mu.held, h)
}

func (t *tokens) all() []heldToken {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.held
}

// reset precedes a check of all subscriptions.
func (t *tokens) reset() {
	t.limit = 0
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.seen = nil
	t.mu.held = nil
}

// changed reports whether a token now has another identity, or none. It is safe for concurrent use.
func (t *tokens) changed(ctx context.Context, access Access) bool {
	return slices.ContainsFunc(t.all(), func(h heldToken) bool {
		who, err := access.Holder(ctx, h.alias)
		return err != nil || who != h.who
	})
}

// outdated reports whether all subscriptions must be checked again, in a state at least as recent as c.
func (t *tokens) outdated(ctx context.Context, access Access, c kv.Catalog) bool {
	count := len(t.all())
	if t.limit == 0 {
		t.limit = 2*count + spareTokens
	}
	previous := t.checked
	t.checked = c.Index(aclQuery)
	return count > t.limit || (t.checked != previous && t.changed(ctx, access))
}

// holder resolves the token of a subscription. From then on, a change of its permissions wakes the session.
func (s *session) holder(ctx context.Context, alias string) (*acl.Identity, error) {
	who, err := s.publisher.cfg.Access.Holder(ctx, alias)
	if err != nil {
		return nil, err
	}
	s.tokens.add(heldToken{alias, who})
	if s.publisher.catalog().Index(aclQuery) != s.tokens.checked { // followTokens may have passed this session already
		s.wakeUp()
	}
	return who, nil
}

// followTokens wakes the sessions whose tokens a change of ACLs concerns.
func (p *Publisher) followTokens(ctx context.Context) {
	p.follow(ctx, aclQuery, func(kv.Catalog) time.Duration {
		p.mu.Lock()
		sessions := slices.Collect(maps.Keys(p.mu.sessions))
		p.mu.Unlock()
		for _, s := range sessions {
			if s.tokens.changed(ctx, p.cfg.Access) {
				s.wakeUp()
			}
		}
		return aclRest
	})
}
