// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// askTimeout is how long a leader waits for the report of another partition, which may be electing a leader. It then uses its
// own copy of that partition, so that one partition's outage does not stop the others.
const askTimeout = 2 * time.Second

// ErrUndecided means that a write may fit its quotas, depending on writes whose outcome is not known yet.
var ErrUndecided = errors.New("the write waits for others under the same quota")

// Claims keeps the writes that one partition's leader admits within the quotas of their prefixes.
//
// A write holds a claim from its admission until it is applied or has failed. It is refused only if it does not fit beside the
// applied data, and admitted only if it also fits when all claims come true. In between, it waits.
//
// Partitions share a quota, and their leaders may differ. A leader therefore announces its claims before it asks the others for
// theirs, so that of two concurrent leaders at least one sees the other.
type Claims struct {
	quota   *Quota
	state   *kv.StateMachine
	ask     func(context.Context) (PrefixReport, error)
	changed chan struct{} // Release → the reader of Released; depth 1; never closed

	mu struct {
		sync.Mutex
		accounts  map[string]*prefixAccount // by prefix; none is empty
		announced []*Claim
	}
}

// A prefixAccount has the claims that are held under one prefix.
type prefixAccount struct {
	shares map[*prefixShare]struct{}
	bytes  int64 // the sum of their sizes
	// shrinking has those of the shares whose shrinks is not empty.
	shrinking []*prefixShare
}

// A Claim is what one write may add under the prefixes that have a quota.
type Claim struct {
	claims *Claims
	shares []*prefixShare
}

// A prefixShare is the part of a claim under one quota.
type prefixShare struct {
	prefixQuota
	sizes map[string]int64 // of the keys after the write
	bytes int64            // their sum
	// shrinks has the keys that make room for the others. Only a restore of keys has any (restore_keys.go).
	shrinks map[string]bool
}

// A PrefixReport is the usage of one or more partitions, by prefix. Servers exchange it as JSON.
type PrefixReport map[string]PrefixUse

// PrefixUse is the applied data of a prefix, and the most that its claims can add.
type PrefixUse struct {
	Used    int64 `json:"used"`
	Claimed int64 `json:"claimed"`
}

// Check is the first step of a leader's decision on an encoded command. It returns an error that wraps ErrQuota if the total
// quota refuses it. Otherwise it returns the command's claim for Try, or nil if no quota of a prefix matches its keys.
func (c *Claims) Check(cmd []byte) (*Claim, error) {
	switch kv.OpOf(cmd) {
	case kv.OpRestoreKeys, kv.OpRevert:
		return c.checkRestoreKeys(cmd)
	case kv.OpStage:
		return nil, c.checkStage(cmd)
	}
	if err := c.quota.checkTotal(c.state, cmd); err != nil {
		return nil, err
	}
	quotas := c.quota.prefixQuotas()
	if len(quotas) == 0 {
		return nil, nil
	}
	claim := &Claim{claims: c}
	for key, size := range kv.KeySizes(cmd) {
		claim.add(quotas, key, size, false)
	}
	if len(claim.shares) == 0 {
		return nil, nil
	}
	return claim, nil
}

// add records the size of a key after the write, under each quota that matches the key. See prefixShare for shrinks.
func (claim *Claim) add(quotas []prefixQuota, key []byte, size int64, shrinks bool) {
	for _, q := range quotas {
		if !q.matches(key) {
			continue
		}
		share := claim.shareOf(q)
		name := string(key)
		share.sizes[name] = max(share.sizes[name], size)
		share.bytes += size
		if !shrinks {
			continue
		}
		if share.shrinks == nil {
			share.shrinks = map[string]bool{}
		}
		share.shrinks[name] = true
	}
}

func (q prefixQuota) matches(key []byte) bool {
	return len(key) >= len(q.prefix) && string(key[:len(q.prefix)]) == q.prefix
}

// shareOf returns the claim's share under a quota, and creates it if necessary.
func (claim *Claim) shareOf(q prefixQuota) *prefixShare {
	for _, share := range claim.shares {
		if share.prefix == q.prefix {
			return share
		}
	}
	share := &prefixShare{prefixQuota: q, sizes: map[string]int64{}}
	claim.shares = append(claim.shares, share)
	return share
}

// Shared reports whether other partitions share the quotas. Their claims end without a signal on Released.
func (c *Claims) Shared() bool { return len(*c.quota.claims.Load()) > 1 }

// Released receives a value after a claim was released.
func (c *Claims) Released() <-chan struct{} { return c.changed }

// Try decides on a claim without waiting. It returns nil if the claim is now held, ErrUndecided, or an error that wraps
// ErrQuota. If earlier claims are undecided, only a write that adds nothing overtakes them. The state must include all entries
// of earlier leaders, also for Decide and Report.
func (c *Claims) Try(claim *Claim, behindOthers bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case !behindOthers && !c.Shared():
		return c.takeLocked(claim, nil, nil)
	case c.mayGrowLocked(claim):
		return ErrUndecided
	}
	c.holdLocked(claim)
	return nil
}

func (c *Claims) mayGrowLocked(claim *Claim) bool {
	for _, share := range claim.shares {
		if _, growth := c.state.PrefixGrowth(share.prefix, share.sizes); growth > 0 || c.awaitsRestoreLocked(share) {
			return true
		}
	}
	return false
}

// Decide is Try for the undecided claims, oldest first. It waits for the other partitions. Calls must not be concurrent.
func (c *Claims) Decide(ctx context.Context, claims []*Claim) []error {
	c.mu.Lock()
	c.mu.announced = claims
	c.mu.Unlock()
	others := c.askOthers(ctx)

	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.announced = nil
	verdicts := make([]error, len(claims))
	blocked := map[string]bool{}
	for i, claim := range claims {
		verdicts[i] = c.takeLocked(claim, others, blocked)
	}
	return verdicts
}

// askOthers returns the sum of the other partitions' reports.
func (c *Claims) askOthers(ctx context.Context) PrefixReport {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	sum := PrefixReport{}
	var mu sync.Mutex // guards sum
	var asking sync.WaitGroup
	for _, other := range *c.quota.claims.Load() {
		if other == c {
			continue
		}
		asking.Go(func() {
			report, _ := other.ask(ctx) // without a report, the local copy counts
			mu.Lock()
			defer mu.Unlock()
			for _, q := range c.quota.prefixQuotas() {
				use, reported := report[q.prefix]
				if !reported {
					use.Used = other.state.PrefixBytes(q.prefix)
				}
				sum[q.prefix] = PrefixUse{Used: sum[q.prefix].Used + use.Used, Claimed: sum[q.prefix].Claimed + use.Claimed}
			}
		})
	}
	asking.Wait()
	return sum
}

// takeLocked holds a claim if it fits. blocked, unless it is nil, collects the prefixes under which a claim has to wait, so
// that later ones cannot starve it.
func (c *Claims) takeLocked(claim *Claim, others PrefixReport, blocked map[string]bool) error {
	var waitsFor []string
	for _, share := range claim.shares {
		freed, certain := c.freedLocked(share) // first, so that a delete that is applied meanwhile cannot cause a refusal
		used, growth := c.state.PrefixGrowth(share.prefix, share.sizes)
		other := others[share.prefix]
		if err := share.check(other.Used+used, growth-freed); err != nil {
			return err
		}
		switch {
		case c.awaitsRestoreLocked(share):
			waitsFor = append(waitsFor, share.prefix)
		case growth <= certain: // it adds nothing
		case blocked[share.prefix] || !c.fitsLocked(share, used, share.limit-other.Used-other.Claimed):
			waitsFor = append(waitsFor, share.prefix)
		}
	}
	if len(waitsFor) > 0 {
		for _, prefix := range waitsFor {
			if blocked != nil {
				blocked[prefix] = true
			}
		}
		return ErrUndecided
	}
	c.holdLocked(claim)
	return nil
}

// check returns an error that wraps ErrQuota if a write that adds growth bytes does not fit beside the applied data.
func (q prefixQuota) check(used, growth int64) error {
	if growth <= 0 || used+growth <= q.limit {
		return nil
	}
	return fmt.Errorf("%w: the keys under %q use %d bytes, the write adds %d, and their quota is %d. Delete keys under this prefix, or raise the setting %s",
		ErrQuota, q.prefix, used, growth, q.limit, settings.PrefixQuota+q.prefix)
}

func (c *Claims) holdLocked(claim *Claim) {
	for _, share := range claim.shares {
		account := c.mu.accounts[share.prefix]
		if account == nil {
			account = &prefixAccount{shares: map[*prefixShare]struct{}{}}
			c.mu.accounts[share.prefix] = account
		}
		account.shares[share] = struct{}{}
		account.bytes += share.bytes
		if len(share.shrinks) > 0 {
			account.shrinking = append(account.shrinking, share)
		}
	}
}

// fitsLocked reports whether this partition's data under a prefix stays within room, whichever of the held claims and share
// come true. A write that adds nothing now counts too, because a delete in flight may precede it.
func (c *Claims) fitsLocked(share *prefixShare, used, room int64) bool {
	most := used + share.bytes
	if account := c.mu.accounts[share.prefix]; account != nil {
		most += account.bytes
	}
	if most <= room { // even if all keys are new
		return true
	}
	use := c.useLocked(share.prefix, []*prefixShare{share})
	_, freed := c.freedLocked(share) // last, so that a delete that is applied meanwhile does not count twice
	return use.Used+use.Claimed-freed <= room
}

// useLocked returns the usage of a prefix with its held claims and further shares. A key counts once, with its largest size.
func (c *Claims) useLocked(prefix string, shares []*prefixShare) PrefixUse {
	used, growth := c.state.PrefixGrowth(prefix, c.largestSizesLocked(prefix, shares))
	return PrefixUse{Used: used, Claimed: growth}
}

// largestSizesLocked returns the largest size of each key in the held claims of a prefix and in further shares.
func (c *Claims) largestSizesLocked(prefix string, shares []*prefixShare) map[string]int64 {
	if account := c.mu.accounts[prefix]; account != nil {
		for share := range account.shares {
			shares = append(shares, share)
		}
	}
	sizes := map[string]int64{}
	for _, share := range shares {
		for key, size := range share.sizes {
			sizes[key] = max(sizes[key], size)
		}
	}
	return sizes
}

// Report returns this partition's usage for the leader of another. It includes the claims that Decide has announced.
func (c *Claims) Report() PrefixReport {
	c.mu.Lock()
	defer c.mu.Unlock()
	announced := map[string][]*prefixShare{}
	for _, claim := range c.mu.announced {
		for _, share := range claim.shares {
			announced[share.prefix] = append(announced[share.prefix], share)
		}
	}
	report := PrefixReport{}
	for _, q := range c.quota.prefixQuotas() {
		report[q.prefix] = c.useLocked(q.prefix, announced[q.prefix])
	}
	return report
}

// Release ends a held claim, once its write is applied or this leader cannot apply it any more. A nil claim is ignored.
func (claim *Claim) Release() {
	if claim == nil {
		return
	}
	c := claim.claims
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, share := range claim.shares {
		account := c.mu.accounts[share.prefix]
		delete(account.shares, share)
		account.bytes -= share.bytes
		account.shrinking = slices.DeleteFunc(account.shrinking, func(s *prefixShare) bool { return s == share })
		if len(account.shares) == 0 {
			delete(c.mu.accounts, share.prefix)
		}
	}
	select {
	case c.changed <- struct{}{}:
	default:
	}
}
