// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"context"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/mountinfo"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// The agent repeats the convergence while a possibly transient problem persists, and when one of the node's mounts
// disappears. A detached disk loses its mount, and systemd mounts it automatically only at boot. In systemd mode, each
// attempt inspects all disks, so retries back off. A newly received spec is always applied immediately.

// convergenceBackoff returns the backoff after the n-th consecutive incomplete convergence.
func convergenceBackoff(n int) time.Duration {
	if n <= 1 {
		return 0
	}
	return retry.Backoff{Min: retryInterval, Max: maxRetryInterval}.Delay(n - 1)
}

// dueLocked reports whether an unrequested convergence is due. unmounted indicates that a mount is missing.
func (a *Agent) dueLocked(unmounted bool) bool {
	switch {
	case a.mu.spec == nil:
		return false
	case !a.opts.Systemd:
		return a.mu.retryPending || !a.sup.State().Ready
	}
	return (a.mu.retryPending || unmounted || !a.sup.State().Ready) && time.Since(a.mu.ended) >= convergenceBackoff(a.mu.left)
}

// endedLocked records the outcome of a convergence.
func (a *Agent) endedLocked(c *convergence, again bool) {
	a.mu.retryPending, a.mu.ended = again, time.Now()
	switch {
	case !again || c.asked:
		a.mu.left = 0
	default:
		a.mu.left++
	}
}

// unmounted reports whether the mount of any store is missing, and whether the side disk's mount is missing. It reads
// only the kernel's mount table and does no disk I/O.
func (a *Agent) unmounted(spec *agentapi.Spec) (store, side bool) {
	if !a.opts.Systemd || spec == nil {
		return false, false
	}
	table, err := mountinfo.Read()
	if err != nil {
		return false, false
	}
	return missing(table, spec)
}

func missing(table mountinfo.Table, spec *agentapi.Spec) (store, side bool) {
	for _, w := range desiredDirectories(spec, storesRecord{}, false) {
		if m, ok := table.Of(w.Mount); w.Mount == "" || ok && m.Point == w.Mount {
			continue
		}
		if w.Field == sideField {
			side = true
		} else {
			store = true
		}
	}
	return store, side
}

// reload signals a running engine to apply the reloadable parts of a new spec. It returns false while the engine does
// not respond, because the signal would kill an engine that has not installed its handler yet. An engine that is not
// running, or has yet to read its configuration, needs no signal.
func (a *Agent) reload(ctx context.Context, spec *agentapi.Spec) (told bool, err error) {
	p := a.sup.State().Process
	if p == nil {
		return true, nil
	}
	if _, _, err := a.queryEngine(ctx, a.runs(p), spec); err != nil {
		return false, nil //nolint:nilerr // the engine is starting or hung; a later convergence signals it
	}
	if err := a.sup.Hangup(); err != nil {
		return true, err
	}
	a.awaitReload(ctx, spec)
	return true, nil
}
