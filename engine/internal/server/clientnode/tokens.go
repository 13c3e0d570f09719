// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/evict"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/keyedsem"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// tokenCache implements authz.Access for a client node: the servers resolve tokens, without a leader if they have lost it. Their
// responses are cached, and stay in use while no server is available. mode.go has the methods for the ACL mode.
type tokenCache struct {
	relay *relay.Relay
	owner func(secret string) bool // may be nil
	// viewed reports whether a server has granted a view to a token. It may be nil.
	viewed func(secret string) bool
	// node is this node's name, and config its acl block.
	node   string
	config acl.Config
	// lookups holds the token checks that lookUp has in progress, and confirmations holds those of Exists. Both are keyed
	// by the hash of the secret.
	lookups       flights[*acl.Identity]
	confirmations flights[string]
	// confirming limits the requests of Exists at a server. Only maxConfirming per address enter its queue, so a backlog
	// from one address delays another by one round at most.
	confirming keyedsem.Queues[struct{}]
	byAddress  keyedsem.Queues[string]
	policies   acl.Library

	// Each has depth 1, and is never closed.
	failed  chan struct{} // check → follow
	learned chan struct{} // a change of mu.memory → Client.rememberMode

	mu struct {
		sync.Mutex
		memory
		assumed      bool          // no ready server has confirmed the mode, and the cluster may be stricter
		attempt      chan struct{} // closed when the attempt to learn the mode is over; nil without one
		unresolvable bool          // the last attempt of follow has failed

		seen   [aclOff]time.Time      // when a server last reported each stricter mode
		off    time.Time              // requests skip the check until this time
		known  map[string]resolved    // by the hash of the secret
		exists map[string]string      // the accessors of the tokens that Exists has confirmed, by the hash of the secret
		orders map[string]*checkOrder // of the tokens with checks in progress, by the hash of the secret
		latest *aclState              // of the last current answer that was cached; may be nil
	}
}

type resolved struct {
	id    *acl.Identity
	index uint64 // of the answer
	until time.Time
	// state is the one from which the answer is, if the checks of other tokens may confirm it until sharedUntil. Otherwise it is nil.
	state       *aclState
	sharedUntil time.Time
}

// before reports whether a token was last confirmed earlier than another.
func (r resolved) before(other resolved) bool { return r.until.Before(other.until) }

// A checkOrder numbers the overlapping checks of one token, so that a late response cannot undo an expiry or a
// revocation. It is guarded by tokenCache.mu.
type checkOrder struct {
	running  int
	last     uint64 // the number of the check that started last
	expired  uint64 // the responses to checks up to this number are cached only for use while no server responds
	outdated uint64 // the responses to checks up to this number are not cached
}

// A tokenCheck is a check whose response may be cached.
type tokenCheck struct {
	order  *checkOrder
	number uint64
}

const (
	// tokenTime is how long a cached token is used without consulting the servers. It counts from the request, not the response.
	tokenTime = time.Second
	// leaderTime is how long a check waits for the leader before it accepts the state of any server.
	leaderTime = 2 * time.Second
	// resolvedTime is used instead of tokenTime in two cases: for the response that ACLs are disabled, and for a cached
	// token while no server responds.
	resolvedTime = 10 * time.Second
	maxResolved  = 10_000
	// maxConfirming limits the connections that a burst of new tokens opens. With one for each token, the TLS handshakes
	// would take longer than tokenTime, and every later request would repeat them.
	maxConfirming = 8
)

// Settled implements authz.Access.
func (a *tokenCache) Settled(context.Context) error { return nil }

// Holder implements authz.Access. It knows no token, because only servers execute prepared queries.
func (a *tokenCache) Holder(context.Context, string) (*acl.Identity, error) {
	return nil, acl.ErrUnknown
}

// Again implements authz.Access.
func (a *tokenCache) Again() (uint64, func()) { return 0, func() {} }

// AuthorizeNode implements authz.Access. Only servers accept the writes of other nodes.
func (a *tokenCache) AuthorizeNode(context.Context, string, string, kv.Catalog, []kv.TxnOp) error {
	return acl.ErrDenied
}

// Expire makes the next use of a token consult the servers, with a check that starts after this call.
func (a *tokenCache) Expire(secret string) {
	hash := acl.HashSecret(secret)
	a.lookups.forget(hash)
	a.mu.Lock()
	defer a.mu.Unlock()
	if was, ok := a.mu.known[hash]; ok {
		a.mu.known[hash] = resolved{id: was.id, index: was.index}
	}
	if order := a.mu.orders[hash]; order != nil {
		order.expired = order.last
	}
}

// expireAll makes the next request consult the servers about its token, even if ACLs were disabled.
func (a *tokenCache) expireAll() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.off = time.Time{}
	a.mu.latest = nil
	for _, order := range a.mu.orders {
		order.expired = order.last
	}
	for hash, was := range a.mu.known {
		a.mu.known[hash] = resolved{id: was.id, index: was.index}
	}
}

// Exists reports whether the servers have confirmed a token at some time. It waits for them for at most tokenTime.
func (a *tokenCache) Exists(ctx context.Context, secret string) bool {
	hash := acl.HashSecret(secret)
	a.mu.Lock()
	exists, off := a.mu.exists[hash] != "", a.mu.mode == aclOff
	a.mu.Unlock()
	if exists || off {
		return exists
	}
	accessor := unnamed(hash) // a view does not have the accessor
	if a.viewed == nil || !a.viewed(secret) {
		address := ""
		if conn := admission.ConnOf(ctx); conn != nil {
			address = conn.Peer.Name()
		}
		accessor, _, _ = a.confirmations.do(ctx, hash, func(ctx context.Context) (string, error) { return a.confirm(ctx, address, secret) })
		if accessor == "" { // the request itself reports the error
			return false
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.exists = evict.Put(a.mu.exists, hash, accessor, maxResolved, nil)
	return true
}

// unnamed stands for the accessor of a token of which only the hash of the secret is known.
func unnamed(hash string) string { return "sha256:" + hash[:16] }

// Accessor returns the accessor ID of a token that the servers have confirmed, or the empty string.
func (a *tokenCache) Accessor(secret string) string {
	hash := acl.HashSecret(secret)
	a.mu.Lock()
	defer a.mu.Unlock()
	if known := a.mu.known[hash]; known.id != nil && a.mu.exists[hash] == "" {
		return known.id.Accessor
	}
	return a.mu.exists[hash]
}

// confirm asks a server about a token for Exists, on behalf of the client at an address. It returns the accessor, or the empty
// string if the token is not known to exist.
func (a *tokenCache) confirm(ctx context.Context, address, secret string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, tokenTime)
	defer cancel()
	leave, err := a.byAddress.Take(ctx, address, maxConfirming)
	if err != nil {
		return "", err
	}
	defer leave()
	done, err := a.confirming.Take(ctx, struct{}{}, maxConfirming)
	if err != nil {
		return "", err
	}
	defer done()
	got, err := fetchToken(ctx, a.relay, "cluster", secret, tokenQuery{stale: true, brief: true})
	if got.token == nil {
		return "", err
	}
	return cmp.Or(got.token.AccessorID, unnamed(acl.HashSecret(secret))), nil
}

// lookUp returns a token's identity from the cache or the servers. Concurrent callers share one check.
func (a *tokenCache) lookUp(ctx context.Context, secret string) (*acl.Identity, error) {
	if off, err := a.assumesOff(ctx); off || err != nil {
		return nil, err
	}
	hash, timeout := acl.HashSecret(secret), peernet.HandshakeTimeout
	a.mu.Lock()
	was, known := a.mu.known[hash]
	if !known && a.mu.mode != aclOff { // there is nothing to fall back on
		timeout = max(timeout, a.relay.Window)
	}
	arrived := time.Now()
	fresh := known && a.freshLocked(was, arrived)
	a.mu.Unlock()
	if fresh {
		return was.id, nil
	}
	check := func(ctx context.Context) (*acl.Identity, error) { return a.check(ctx, secret, timeout) }
	id, joined, err := a.lookups.do(ctx, hash, check)
	if !joined || id == nil && !errors.Is(err, acl.ErrUnknown) {
		return id, err
	}
	// The token may have been created since that check started, or revoked more than tokenTime ago.
	a.mu.Lock()
	was, known = a.mu.known[hash]
	fresh = known && a.freshLocked(was, arrived)
	a.mu.Unlock()
	if fresh {
		return was.id, nil
	}
	id, _, err = a.lookups.do(ctx, hash, check)
	return id, err
}

// beginCheck numbers a check of a token. The caller must call end, without holding a.mu.
func (a *tokenCache) beginCheck(hash string) (check *tokenCheck, end func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	order := a.mu.orders[hash]
	if order == nil {
		if a.mu.orders == nil {
			a.mu.orders = map[string]*checkOrder{}
		}
		order = &checkOrder{}
		a.mu.orders[hash] = order
	}
	order.running++
	order.last++
	return &tokenCheck{order: order, number: order.last}, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		if order.running--; order.running == 0 {
			delete(a.mu.orders, hash)
		}
	}
}

// check resolves a token at the servers, and applies the down policy if none responds in time.
func (a *tokenCache) check(ctx context.Context, secret string, timeout time.Duration) (*acl.Identity, error) {
	hash := acl.HashSecret(secret)
	check, end := a.beginCheck(hash)
	defer end()
	bound, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := errUnresolvable
	if !a.skips(bound, hash) {
		var id *acl.Identity
		id, err = a.resolve(bound, secret, check, a.ask)
		if err == nil {
			return id, nil
		}
		if !errors.Is(err, acl.ErrUnknown) && ctx.Err() == nil {
			notify(a.failed)
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	switch was, known := a.mu.known[hash]; {
	case errors.Is(err, acl.ErrUnknown), errors.Is(err, contract.ErrSetupPending):
		delete(a.mu.known, hash)
		check.order.outdated = check.order.last
		return nil, err
	case ctx.Err() != nil: // a caller must not get an expired entry by closing its connection
		return nil, ctx.Err()
	case known && was.id.Expired(time.Now()):
		return nil, acl.ErrUnknown
	case known && !a.config.DenyWhenDown:
		if bound.Err() != nil { // so that not every request waits for the timeout
			a.mu.known[hash] = resolved{id: was.id, index: was.index, until: time.Now().Add(resolvedTime)}
		}
		return was.id, nil
	case a.mu.mode == aclOff:
		a.assumeOffLocked()
		return nil, nil // the identity with every permission
	case !a.mu.heard && !a.config.Enabled:
		err = errors.Join(errNeverHeard, err)
	}
	return nil, fmt.Errorf("%w: %w", contract.ErrNoLeader, err)
}

var (
	errUnresolvable = errors.New("no server resolves tokens")
	errOutdated     = errors.New("the server has an older state of the ACLs than this node has seen")
	errNeverHeard   = request.Error(http.StatusInternalServerError, contract.ErrNoLeader.Error()+
		": this node does not know yet whether its cluster uses ACLs. If it does not, set acl { enabled = false }")
)

// skips reports whether a check would only wait for its timeout, and then use the cache.
func (a *tokenCache) skips(ctx context.Context, hash string) bool {
	a.mu.Lock()
	_, known := a.mu.known[hash]
	cached, unresolvable := known && !a.config.DenyWhenDown || a.mu.mode == aclOff, a.mu.unresolvable
	a.mu.Unlock()
	if !cached {
		return false
	}
	responds, hasLeader := a.relay.Reach(ctx)
	return !responds || unresolvable && !hasLeader
}

// resolve calls ask for a token's identity, and asks the leader if that has to confirm the mode. If check is nil, the
// identity is not cached.
func (a *tokenCache) resolve(ctx context.Context, secret string, check *tokenCheck, ask func(context.Context, string) (answer, error)) (*acl.Identity, error) {
	var confirmed time.Time
	got, err := ask(ctx, secret)
	for err == nil && !a.adopt(secret, &got, confirmed, check) {
		confirmed = time.Now()
		var leader string
		leader, err = a.relay.Leader(ctx)
		if err == nil {
			got, err = a.query(ctx, a.relay.Transport, leader, secret, false)
		}
	}
	return got.id, err
}

// resolveCurrent implements localstate.Config.ResolveCurrent.
func (a *tokenCache) resolveCurrent(ctx context.Context, secret string) (*acl.Identity, error) {
	if a.Uninformed() {
		return nil, errUnresolvable
	}
	return a.resolve(ctx, secret, nil, a.askCurrent)
}

// askCurrent returns an answer that is as recent as the leader's state.
func (a *tokenCache) askCurrent(ctx context.Context, secret string) (answer, error) {
	return a.query(ctx, a.relay, "cluster", secret, false)
}

// ask is askCurrent, but falls back on the state of a server that has no leader, unless the down policy forbids that.
func (a *tokenCache) ask(ctx context.Context, secret string) (answer, error) {
	if a.config.DenyWhenDown {
		return a.askCurrent(ctx, secret)
	}
	for {
		changed := a.relay.Changed()
		responds, hasLeader := a.relay.Reach(ctx)
		if hasLeader {
			bound, cancel := context.WithTimeout(ctx, leaderTime)
			got, err := a.askCurrent(bound, secret)
			slow := bound.Err() != nil
			cancel()
			if err == nil || !slow {
				return got, err
			}
		}
		if responds {
			return a.askStale(ctx, secret)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return answer{}, errUnresolvable
		}
	}
}

// askStale returns the answer of any server. Only a leader can end default deny, so a token has just its explicit
// permissions until then.
func (a *tokenCache) askStale(ctx context.Context, secret string) (answer, error) {
	got, err := a.query(ctx, a.relay, "cluster", secret, true)
	if err == nil && got.mode == aclAllow && a.currentMode() == aclDeny && !a.config.Deny {
		got.id = got.id.DenyingByDefault()
		got.mode = aclDeny
	}
	return got, err
}

// query is resolveToken, but rejects a stale answer or refusal below the floor, except the refusal of a token whose cached
// answer is no newer. Any other raises the floor. A current one also lowers it, as after a recovery, unless a concurrent
// query has moved it.
func (a *tokenCache) query(ctx context.Context, via http.RoundTripper, server, secret string, stale bool) (answer, error) {
	before := a.currentMemory().floor
	got, err := a.resolveToken(ctx, via, server, secret, stale)
	a.mu.Lock()
	defer a.mu.Unlock()
	cached := a.mu.known[acl.HashSecret(secret)]
	overrulesCache := errors.Is(err, acl.ErrUnknown) && cached.index != 0 && got.index >= cached.index
	switch {
	case got.index == 0, got.index == a.mu.floor:
	case got.index > a.mu.floor, !stale && a.mu.floor == before:
		a.mu.floor = got.index
		notify(a.learned)
	case stale && !overrulesCache:
		return answer{}, errOutdated
	}
	return got, err
}

// adopt records an answer, and returns false instead if the leader has to confirm it. confirmed is as for adoptModeLocked.
func (a *tokenCache) adopt(secret string, got *answer, confirmed time.Time, check *tokenCheck) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.adoptModeLocked(got, confirmed) {
		return false
	}
	switch now := time.Now(); {
	case check == nil:
	case got.mode == aclOff:
		a.mu.off = now.Add(resolvedTime)
	case check.number > check.order.outdated:
		check.order.outdated = check.number
		entry, hash := resolved{id: got.id, index: got.index}, acl.HashSecret(secret)
		state := a.confirmStateLocked(got)
		if check.number > check.order.expired {
			entry.until = got.sent.Add(tokenTime)
			if dependsOnStateAlone(got.id) {
				entry.state, entry.sharedUntil = state, now.Add(sharedTime)
			}
		}
		a.mu.known = evict.Put(a.mu.known, hash, entry, maxResolved, resolved.before)
	}
	return true
}
