// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package publisher

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// A subscriber is the part of a subscription that is the same for every kind of topic.
type subscriber struct {
	alias  string // of its token
	have   viewproto.Digest
	who    *acl.Identity
	policy viewproto.Policy
	grant  viewproto.Grant // as the client node knows it
}

// assign completes a grant, and adds it to an update unless the client node has it.
func (sub *subscriber) assign(u *viewproto.Update, grant viewproto.Grant) {
	grant.Policy = sub.policy
	if sub.who != nil && !sub.who.Expires.IsZero() {
		grant.Expires = uint64(sub.who.Expires.UnixMilli())
	}
	if grant != sub.grant {
		u.Grants = append(u.Grants, grant)
	}
	sub.grant = grant
	sub.have = viewproto.Digest{}
}

// serves reports whether a kind of topic is known.
func serves(kind viewproto.Kind) bool {
	return kind == viewproto.Service || kind == viewproto.Node || kind == viewproto.Queries || kind.HasKeys()
}

// mayHold reports whether an identity may have a view of a kind of topic. A part of the prepared queries would be useless,
// because a hidden one can take precedence.
func mayHold(who *acl.Identity, kind viewproto.Kind) bool {
	return kind != viewproto.Queries || who.MayAll(aclrules.Query, "", aclrules.Read)
}

var tooManyViews = &budget.Refusal{
	Limit: "views", Severity: budget.Policy, Why: "the server updates no more views for a client node, which relays those reads instead",
	Next: "Add servers, or read fewer different services and keys with ?cached",
}

// reserve charges and counts a subscription, and reports whether it is within the limits.
func (s *session) reserve(name viewproto.Topic) bool {
	if s.charge(subscriptionCost(name)) != nil {
		return false
	}
	if len(s.subscriptions)+len(s.keys.subscriptions) >= viewproto.MaxSubscriptions || !s.publisher.count(s.node, name.Kind, 1) {
		_ = s.publisher.cfg.Ledger.Record(budget.Node(s.node), tooManyViews)
		_ = s.charge(-subscriptionCost(name))
		return false
	}
	return true
}

// release reverses n calls of reserve.
func (s *session) release(name viewproto.Topic, n int) {
	s.publisher.count(s.node, name.Kind, -n)
	_ = s.charge(-int64(n) * subscriptionCost(name))
}

// admits reports whether a token exists and may hold a kind of topic, or none is needed. A client node repeats a refused
// subscription, which therefore must not make the server encode the topic. It grants nothing: authorize checks the token after
// the topic was read.
func (s *session) admits(ctx context.Context, alias string, kind viewproto.Kind) bool {
	access := s.publisher.cfg.Access
	if on, _ := access.On(); !on {
		return true
	}
	who, err := access.Holder(ctx, alias)
	return err == nil && mayHold(who, kind)
}

// resolve sets the identity of a subscription, and reports whether its token is valid.
func (s *session) resolve(ctx context.Context, sub *subscriber) bool {
	sub.who = nil
	sub.policy = viewproto.PolicyOff
	if !s.rules.on {
		return true
	}
	who, err := s.holder(ctx, sub.alias)
	if err != nil {
		return false
	}
	sub.who, sub.policy = who, viewproto.PolicyDeny
	if s.rules.allows || who.Mode().Allows { // the settings may have changed just now
		sub.policy = viewproto.PolicyAllow
	}
	if at := who.Expires; !at.IsZero() && (s.expires.IsZero() || at.Before(s.expires)) {
		s.expires = at
	}
	return true
}
