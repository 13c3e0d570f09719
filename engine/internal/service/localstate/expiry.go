// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"context"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// expirable are the kinds of a node's tokens that the servers issue.
var expirable = []acl.TokenKind{acl.TokenDefault, acl.TokenAgent, acl.TokenDNS, acl.TokenRegistration}

// validities has the validity of the node's tokens by their secrets. It is zero for a token that does not expire.
type validities map[string]health.Validity

// learnValidities resolves the node's tokens that it has not resolved yet. The expiry of a token cannot change, so an idle node
// sends no further requests.
func (a *Agent) learnValidities() {
	a.mu.Lock()
	known := a.mu.validities
	a.mu.Unlock()
	current := validities{}
	for _, kind := range expirable {
		secret := a.cfg.Tokens.Token(kind)
		if _, done := current[secret]; done || secret == "" {
			continue
		}
		validity, ok := known[secret]
		if !ok {
			validity, ok = a.validityOf(secret)
		}
		if ok {
			current[secret] = validity
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.validities = current
}

// validityOf returns false if the token is unknown, if no server responds, or if ACLs are disabled.
func (a *Agent) validityOf(secret string) (health.Validity, bool) {
	ctx, cancel := context.WithTimeout(a.ctx, callTimeout)
	defer cancel()
	id, err := a.cfg.ACLs.ResolveToken(ctx, secret)
	if err != nil || id == nil {
		return health.Validity{}, false
	}
	return health.Validity{From: id.Created, Until: id.Expires}, true
}

// expiryProblemLocked reports the node's tokens that have expired or expire soon.
func (a *Agent) expiryProblemLocked(now time.Time) *api.Problem {
	p := api.Problem{
		Kind: string(health.Credential), What: "a token of this node expires soon",
		Next: "Create a new token, and set it with holdfast acl set-agent-token, or in acl.tokens and reload the node",
	}
	var ending []string
	for _, kind := range expirable {
		secret := a.cfg.Tokens.Token(kind)
		inherited := kind != acl.TokenDefault && secret == a.cfg.Tokens.Token(acl.TokenDefault)
		validity := a.mu.validities[secret]
		if inherited || validity.Until.IsZero() || !validity.Ending(now) {
			continue
		}
		if validity.ShortLived() && !validity.Ended(now) {
			continue
		}
		ending = append(ending, "acl.tokens."+string(kind)+" "+validity.End(now))
		if validity.Ended(now) {
			p.What, p.Failing = "a token of this node has expired", true
		}
	}
	if ending == nil {
		return nil
	}
	p.Why = strings.Join(ending, "; ")
	return &p
}
