// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"cmp"
	"context"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// ACLs are the cluster's access control, as a node sees it.
type ACLs interface {
	// Enforcement must not block.
	Enforcement() acl.Enforcement
	ResolveToken(ctx context.Context, secret string) (*acl.Identity, error)
}

// A token is the secret with which an entry is written to the catalog. source describes where it was configured, for
// messages.
type token struct{ secret, source string }

// ownToken returns the token that an entry keeps from its registration. The default token is not kept, so that
// replacing the default token also affects the entry.
func (a *Agent) ownToken(by *Caller) string {
	if by.token() == a.cfg.Tokens.Token(acl.TokenDefault) {
		return ""
	}
	return by.token()
}

// serviceTokenLocked returns the token of a service and, by default, of its checks. It returns the zero token for the
// node's own checks.
func (a *Agent) serviceTokenLocked(id string) token {
	s := a.mu.services[id]
	switch {
	case s == nil:
		return token{}
	case s.token != "":
		return entryToken(s.token, s.configured)
	}
	if secret, kind := a.cfg.Tokens.ServiceToken(s.configured); secret != "" {
		return token{secret, "acl.tokens." + string(kind)}
	}
	return token{source: "no token"}
}

func entryToken(secret string, configured bool) token {
	if configured {
		return token{secret, "the token of its definition"}
	}
	return token{secret, "the token of its registration"}
}

// tokenLocked returns the token for the next write of an entry. service is the entry's service, or empty if the entry
// belongs to the node.
func (a *Agent) tokenLocked(k key, service string) token {
	ofService := a.mu.pending[serviceKey(service)] // while the service is pending, its checks use the same token
	if r := a.mu.pending[k]; r != nil && r.token != "" && (ofService == nil || rejected(ofService.err)) {
		return token{r.token, "the token of the last request"}
	}
	if c := a.mu.checks[k.id]; k.table == checkTable && c != nil && c.token != "" {
		return entryToken(c.token, c.configured)
	}
	return a.serviceTokenLocked(service)
}

// lendLocked lets the pending write of a service's check use the token of the request that has caused it. The token that
// registered the service may have expired since.
func (a *Agent) lendLocked(check string, by *Caller) {
	k := checkKey(check)
	r := a.mu.pending[k]
	if r == nil || r.service == "" || by.token() == "" || by.token() == r.token {
		return
	}
	a.retryLocked(k)
	r.token = by.token()
}

// retryLocked schedules an immediate retry of a rejected entry, because its token has changed.
func (a *Agent) retryLocked(k key) {
	if r := a.mu.pending[k]; r != nil && rejected(r.err) {
		a.mu.clock++
		r.version = a.mu.clock
		notify(a.wake)
	}
}

// audit runs until the agent is closed, and looks for entries whose tokens would not permit another write. The servers
// check a token only when an entry is written. For a healthy service, that may be months after the token has expired.
func (a *Agent) audit() {
	for wait := patience; retry.Sleep(a.ctx, wait); {
		a.learnValidities()
		found, err := a.findUnpermitted()
		if wait = compareEvery; err != nil || len(found) > 0 && a.cfg.ACLs.Enforcement() == acl.Enforced {
			wait = retryRejectedAfter
		}
		if err == nil { // the sync reports unavailable servers
			a.mu.Lock()
			a.mu.unpermitted = found
			a.mu.Unlock()
			a.logProblems()
		}
	}
}

// A denial is why a token does not permit an entry.
type denial struct {
	token token
	err   error
}

func (a *Agent) findUnpermitted() (map[key]denial, error) {
	found := map[key]denial{}
	if a.cfg.ACLs.Enforcement() != acl.Enforced {
		return found, nil
	}
	type entry struct {
		key      key
		token    token
		resource aclrules.Resource
		name     string
	}
	bySecret := map[string][]entry{}
	add := func(e entry) { bySecret[e.token.secret] = append(bySecret[e.token.secret], e) }
	a.mu.Lock()
	for id, s := range a.mu.services {
		add(entry{serviceKey(id), a.serviceTokenLocked(id), aclrules.Service, s.def.Service})
	}
	for id, c := range a.mu.checks {
		switch s := a.mu.services[c.def.ServiceID]; {
		case c.token == "":
		case s == nil:
			add(entry{checkKey(id), entryToken(c.token, c.configured), aclrules.Node, a.cfg.Node})
		default:
			add(entry{checkKey(id), entryToken(c.token, c.configured), aclrules.Service, s.def.Service})
		}
	}
	a.mu.Unlock()
	for secret, entries := range bySecret {
		ctx, cancel := context.WithTimeout(a.ctx, callTimeout)
		id, err := a.cfg.ACLs.ResolveToken(ctx, secret)
		cancel()
		if err != nil && !acl.Refused(err) {
			return nil, err
		}
		for _, e := range entries {
			if err := cmp.Or(err, id.Check(e.resource, e.name, aclrules.Write)); err != nil {
				found[e.key] = denial{e.token, err}
			}
		}
	}
	return found, nil
}

// TokenRemedy is the next step for a registration whose token is insufficient.
const TokenRemedy = "Register the service again with a token that has service:write on it. For a definition in a file, set its token " +
	"or acl.tokens.config_file_service_registration, and reload the node."

// tokenProblemLocked reports the entries that the servers refuse, or would refuse, because of their tokens.
func (a *Agent) tokenProblemLocked() *api.Problem {
	denied, refused := map[key]denial{}, false
	for k, d := range a.mu.unpermitted {
		switch c := a.mu.checks[k.id]; { // the entry may have changed since the audit
		case k.table == serviceTable && a.serviceTokenLocked(k.id) == d.token, k.table == checkTable && c != nil && c.token == d.token.secret:
			denied[k] = d
		}
	}
	for k, r := range a.mu.pending {
		ofService := a.mu.pending[serviceKey(r.service)]
		if acl.Refused(r.err) && (k.table != checkTable || ofService == nil || !acl.Refused(ofService.err)) {
			denied[k], refused = denial{a.tokenLocked(k, r.service), r.err}, true
		}
	}
	if len(denied) == 0 || !refused && a.cfg.ACLs.Enforcement() != acl.Enforced { // the audit may predate a change of the settings
		return nil
	}
	var subjects []api.Subject
	for k, d := range denied {
		subjects = append(subjects, a.subjectLocked(k, fmt.Sprintf("%v, with %s: %v", k, cmp.Or(d.token.source, "no token"), d.err)))
	}
	return health.About(api.Problem{
		Kind: string(health.Services), What: fmt.Sprintf("the servers refuse the tokens of %d of this node's services and checks", len(denied)),
		Next: TokenRemedy + " Until then, these entries can fail or be deregistered, but cannot be added or recover.",
	}, subjects...)
}
