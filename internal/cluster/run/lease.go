// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/google/uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

const (
	// leaseRenewInterval is the interval at which an apply renews its lease.
	leaseRenewInterval = 10 * time.Second
	// leaseRequestTimeout is the timeout of one lease request to an agent.
	leaseRequestTimeout = 5 * time.Second
	// leasePollInterval is the polling interval while another apply holds the lease.
	leasePollInterval = time.Second
)

// errLeaseLost cancels an apply whose lease expired and was acquired by another apply.
var errLeaseLost = errors.New("another apply has taken the lock, because this one did not renew it for a minute")

// acquireLease waits for an exclusive lease on the cluster, and renews it until done is called. The returned context is
// canceled if the lease is lost. The agents store the lease, so it excludes applies from any Terraform state and any
// machine. Unreachable agents are skipped, as are agents of the first release, which do not support leases.
func (w *Apply) acquireLease(ctx context.Context) (_ context.Context, done func(), err error) {
	all := w.allAgents()
	me := self()
	for _, agent := range all {
		if err := w.awaitLease(ctx, agent, &me); err != nil {
			releaseLease(ctx, all, me)
			return nil, nil, err
		}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var telling sync.WaitGroup
	telling.Go(func() { // stopped by done
		tick := time.NewTicker(leaseRenewInterval)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			for _, now := range sendLease(ctx, all, me) {
				if now.ID != "" && now.ID != me.ID {
					cancel(fmt.Errorf("%w: %s", errLeaseLost, now.By))
				}
			}
		}
	})
	return ctx, func() {
		cancel(nil)
		telling.Wait()
		releaseLease(ctx, all, me)
	}, nil
}

// releaseLease releases the lease on all agents.
func releaseLease(ctx context.Context, all []*agentapi.Client, me agentapi.Apply) {
	me.Over = true
	sendLease(context.WithoutCancel(ctx), all, me)
}

// allAgents returns the agents of all current and future nodes, sorted by name. Acquiring leases in a fixed order keeps
// two applies from deadlocking.
func (w *Apply) allAgents() []*agentapi.Client {
	var all []*agentapi.Client
	leaving := w.Plan.Of(plan.KindLeave).Nodes()
	for _, name := range slices.Sorted(slices.Values(slices.Concat(w.Want.Names(), leaving))) {
		at := w.Platform
		if slices.Contains(leaving, name) {
			at = w.Leaving.From
		}
		all = append(all, at.Node(name).Agent())
	}
	return all
}

// awaitLease waits until it has acquired the lease on one agent. It takes over the lease of a process on this machine that
// has exited.
func (w *Apply) awaitLease(ctx context.Context, agent *agentapi.Client, me *agentapi.Apply) error {
	told := ""
	for {
		bound, cancel := context.WithTimeout(ctx, leaseRequestTimeout)
		now, err := agent.Apply(bound, *me)
		cancel()
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil || now.ID == me.ID {
			return nil //nolint:nilerr // an unreachable agent must not block the apply that repairs it
		}
		if me.Instead = ""; me.Host != "" && now.Host == me.Host && hasExited(now.PID) {
			me.Instead = now.ID
			continue
		}
		if told != now.ID {
			told = now.ID
			w.Step("waiting for another apply: %s is changing the cluster", now.By)
		}
		if !retry.Sleep(ctx, leasePollInterval) {
			return fmt.Errorf("another apply is in progress, by %s: %w", now.By, context.Cause(ctx))
		}
	}
}

// sendLease sends a lease request to all agents concurrently, and returns the lease holder that each reports.
func sendLease(ctx context.Context, all []*agentapi.Client, me agentapi.Apply) []agentapi.Applying {
	ctx, cancel := context.WithTimeout(ctx, leaseRequestTimeout)
	defer cancel()
	answers := make([]agentapi.Applying, len(all))
	var wg sync.WaitGroup
	for i, agent := range all {
		wg.Go(func() {
			if now, err := agent.Apply(ctx, me); err == nil { // if an agent fails, the others still hold the lease
				answers[i] = now
			}
		})
	}
	wg.Wait()
	return answers
}

// self returns a new identity for this apply.
func self() agentapi.Apply {
	name, host := "somebody", "an unknown machine"
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	if h, err := os.Hostname(); err == nil {
		host = h
	}
	pid := os.Getpid()
	return agentapi.Apply{ID: uuid.NewString(), By: fmt.Sprintf("%s on %s (pid %d)", name, host, pid), Host: pidScope(), PID: pid}
}

// pidScope identifies the scope in which this process's PID is valid: the boot ID and the PID namespace. A host name
// is not enough, because many machines share one. It returns the empty string if the scope is unknown.
func pidScope() string {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	namespace, err := os.Readlink("/proc/self/ns/pid")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(boot)) + " " + namespace
}

// hasExited reports whether a process on this machine has definitely exited.
func hasExited(pid int) bool {
	p, err := os.FindProcess(pid)
	return err == nil && pid > 0 && errors.Is(p.Signal(syscall.Signal(0)), os.ErrProcessDone)
}
