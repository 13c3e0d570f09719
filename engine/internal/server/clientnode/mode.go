// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// Any server can make a node's ACL mode stricter. Only a confirmed leader can relax it, because other servers may have
// outdated settings. The node remembers the mode (mode_file.go), so this holds across restarts too.
//
// The cluster may have become stricter while the node was down. Unless the mode of the start is aclDeny, it is therefore an
// assumption until a server with a leader confirms it. So is aclOff whenever no such server responds. Package localstate verifies the
// changes that are made under an assumption.

// aclMode is ordered from strict to permissive.
type aclMode int

const (
	aclDeny aclMode = iota
	aclAllow
	aclOff
)

func aclModeOf(defaultPolicy string) aclMode {
	if defaultPolicy == "allow" {
		return aclAllow
	}
	return aclDeny
}

// configuredMode returns the most permissive mode that an acl block lets a node assume.
func configuredMode(c *acl.Config) aclMode {
	switch {
	case c.Deny:
		return aclDeny
	case c.Enabled:
		return aclAllow
	}
	return aclOff
}

// A memory is what a node keeps across restarts.
type memory struct {
	mode  aclMode
	heard bool   // the mode does not rest on the node's configuration alone
	floor uint64 // the latest ACL index that the node has seen; a stale answer below it is outdated
}

// followInterval is the pause between two attempts of follow.
const followInterval = time.Second

// assume sets the memory of the start. It precedes all other calls.
func (a *tokenCache) assume(m memory) {
	a.failed = make(chan struct{}, 1)
	a.learned = make(chan struct{}, 1)
	a.mu.memory = m
	a.mu.assumed = m.mode != aclDeny
	a.beginAttempt()
}

// beginAttempt makes requests wait instead of assuming that ACLs are disabled, until endAttempt.
func (a *tokenCache) beginAttempt() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.attempt == nil {
		a.mu.attempt = make(chan struct{})
	}
}

func (a *tokenCache) endAttempt() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.attempt != nil {
		close(a.mu.attempt)
		a.mu.attempt = nil
	}
}

// assumesOff reports whether the node assumes that ACLs are disabled. It first waits for an attempt to reach the servers.
func (a *tokenCache) assumesOff(ctx context.Context) (bool, error) {
	for {
		a.mu.Lock()
		off, attempt := a.assumesOffLocked(), a.mu.attempt
		a.mu.Unlock()
		if !off || attempt == nil {
			return off, nil
		}
		select {
		case <-attempt:
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
}

func (a *tokenCache) assumesOffLocked() bool { return a.mu.assumed && a.mu.mode == aclOff }

// On implements authz.Access. While the node has to consult the servers, it reports that ACLs are on, and Who decides.
func (a *tokenCache) On() (on, allows bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	off := time.Now().Before(a.mu.off) || a.assumesOffLocked() && a.mu.attempt == nil
	return a.config.Deny || !off, !a.config.Deny && a.mu.mode != aclDeny
}

// Provisional implements authz.Access.
func (a *tokenCache) Provisional() bool { return !a.config.Deny && a.currentMode() == aclOff }

// Uninformed implements authz.Access. It reports whether the mode is still an assumption.
func (a *tokenCache) Uninformed() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.assumed
}

func (a *tokenCache) currentMode() aclMode { return a.currentMemory().mode }

func (a *tokenCache) currentMemory() memory {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.memory
}

// observe adopts a stricter mode from any response of a server.
func (a *tokenCache) observe(h http.Header) {
	policy, suspected := h.Get("X-Consul-Default-Acl-Policy"), relay.TakeACLsSuspected(h)
	if policy == "" && !suspected {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case policy != "":
		mode := aclModeOf(policy)
		a.mu.seen[mode] = time.Now()
		a.setModeLocked(min(mode, a.mu.mode))
	case a.assumesOffLocked():
		a.setModeLocked(aclAllow)
	}
}

func (a *tokenCache) setModeLocked(mode aclMode) {
	if mode == aclDeny {
		a.mu.assumed = false // the cluster cannot be stricter
	}
	if mode != a.mu.mode || !a.mu.heard {
		a.mu.mode, a.mu.heard = mode, true
		a.mu.off, a.mu.known = time.Time{}, nil
		notify(a.learned)
	}
}

// adoptModeLocked records the mode of a server's answer, and returns false instead if the leader has to confirm it.
// confirmed is the time of the query to the leader, or zero if another server responded.
func (a *tokenCache) adoptModeLocked(got *answer, confirmed time.Time) bool {
	for stricter := a.mu.mode; stricter < got.mode; stricter++ {
		if confirmed.IsZero() || a.mu.seen[stricter].After(confirmed) {
			return false
		}
	}
	a.setModeLocked(got.mode)
	switch {
	case !got.stale:
		a.mu.assumed = false
	case got.mode == aclOff:
		a.assumeOffLocked()
	}
	return true
}

// assumeOffLocked keeps ACLs disabled although no ready server confirms that.
func (a *tokenCache) assumeOffLocked() {
	a.mu.assumed = true
	notify(a.failed)
}

// follow consults the servers in the background until the mode is confirmed, and again after a check has failed until they
// resolve tokens again. Meanwhile requests use the cache without waiting for them.
//
// Requests do wait for the first attempt. It is urgent, because a server without a leader may not know that ACLs are enabled.
func (a *tokenCache) follow(ctx context.Context) {
	for parent := ctx; ; parent = relay.InBackground(ctx) {
		attempt, cancel := context.WithTimeout(parent, peernet.HandshakeTimeout)
		_, err := a.resolve(attempt, "", nil, a.ask)
		cancel()
		resolves, closed := err == nil || errors.Is(err, acl.ErrUnknown), errors.Is(err, contract.ErrSetupPending)
		a.mu.Lock()
		a.mu.unresolvable = !resolves && !closed && !errors.Is(err, errOutdated) // it may still be ahead of the cache
		if closed && a.mu.assumed {                                              // the setup decides whether the cluster has ACLs
			a.setModeLocked(aclDeny)
		}
		done := resolves && !a.mu.assumed
		a.mu.Unlock()
		a.endAttempt()
		if !done {
			if !retry.Sleep(ctx, followInterval) {
				return
			}
			continue
		}
		select {
		case <-a.failed:
		case <-ctx.Done():
			return
		}
	}
}

// notify signals a channel of depth 1 without blocking.
func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
