// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/user"
	"strings"
	"sync"
	"syscall"
	"time"
	"uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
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

// lease is an apply's claim on the agents of a cluster.
type lease struct {
	apply *Apply
	me    agentapi.Apply
	// names are all current and future nodes, sorted. Acquiring leases in a fixed order keeps two applies from deadlocking.
	names []string
	// reported is the ID of the apply that await last reported. Its leases on several agents may expire or be released
	// at different times.
	reported string

	mu sync.Mutex
	// held has the nodes whose agents have ever granted the lease.
	held map[string]bool
}

// acquireLease waits for an exclusive lease on the cluster, and renews it until done is called. The returned context is
// canceled if the lease is lost. The agents store the lease, so it excludes applies from any Terraform state and any
// machine. Unreachable agents are skipped, as are those that lack the route, which the apply is about to upgrade.
func (w *Apply) acquireLease(ctx context.Context) (_ context.Context, done func(), err error) {
	l := &lease{apply: w, me: self(), names: w.withLeaving().Names(), held: map[string]bool{}}
	// Each renewal goes to all nodes, and a node whose login outlasts the request's timeout would be skipped.
	if keepConnections(w.Platform, len(l.names)) {
		observe.Agents(ctx, w.cluster(), l.names)
	}
	for _, name := range l.names {
		if err := l.await(ctx, name); err != nil {
			l.release(ctx)
			return nil, nil, err
		}
	}
	w.lease = l
	ctx, cancel := context.WithCancelCause(ctx)
	var renewing sync.WaitGroup
	renewing.Go(func() { // stopped by done
		for retry.Sleep(ctx, leaseRenewInterval) {
			if _, err := l.renew(ctx); err != nil {
				cancel(err)
			}
		}
	})
	return ctx, func() {
		cancel(nil)
		renewing.Wait()
		l.release(ctx)
	}, nil
}

// keepConnections is platform.ConnectionLimiter.KeepConnections for any platform.
func keepConnections(p platform.Platform, machines int) (closedSome bool) {
	limited, ok := p.(platform.ConnectionLimiter)
	return ok && limited.KeepConnections(machines)
}

// release releases the lease on all agents.
func (l *lease) release(ctx context.Context) {
	over := l.me
	over.Over = true
	l.sendAll(ctx, over)
}

// await waits until one agent has granted the lease. An unreachable agent must not block the apply that repairs it.
func (l *lease) await(ctx context.Context, name string) error {
	for {
		holder := l.send(ctx, name, l.me)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if holder.ID == "" || holder.ID == l.me.ID {
			l.held[name] = holder.ID != ""
			return nil
		}
		if l.reported != holder.ID {
			l.reported = holder.ID
			l.apply.Step("waiting for another apply: %s is changing the cluster", holder.By)
		}
		if !retry.Sleep(ctx, leasePollInterval) {
			return fmt.Errorf("another apply is in progress, by %s: %w", holder.By, context.Cause(ctx))
		}
	}
}

// renew renews the lease, and fails if an agent has given it to another apply. An agent that was down may instead return with
// the lease of an interrupted apply, which expires. rival describes such a holder unless most agents have granted this lease.
func (l *lease) renew(ctx context.Context) (rival string, err error) {
	l.mu.Lock()
	held := maps.Clone(l.held) // a concurrent renewal may be granted what this one is refused
	l.mu.Unlock()
	holders := l.sendAll(ctx, l.me)
	l.mu.Lock()
	defer l.mu.Unlock()
	lead := 0
	for i, holder := range holders {
		switch name := l.names[i]; {
		case holder.ID == "":
		case holder.ID == l.me.ID:
			l.held[name] = true
			lead++
		case held[name]:
			return "", fmt.Errorf("%w: %s", errLeaseLost, holder.By)
		default:
			rival = cmp.Or(holder.By, holder.ID)
			lead--
		}
	}
	if lead > 0 {
		return "", nil
	}
	return rival, nil
}

// confirm extends the lease to agents that have started since it was acquired. It waits for a rival's lease to expire, and fails
// if that lease is being renewed. l may be nil.
func (l *lease) confirm(ctx context.Context) error {
	if l == nil {
		return nil
	}
	deadline := time.Now().Add(agentapi.ApplySilence + leaseRenewInterval)
	for first := true; ; first = false {
		rival, err := l.renew(ctx)
		if rival == "" {
			return err
		}
		if first {
			l.apply.Step("waiting for another apply: %s is changing the cluster", rival)
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("another apply is in progress, by %s: apply again when it has finished", rival)
		}
		if !retry.Sleep(ctx, leasePollInterval) {
			return context.Cause(ctx)
		}
	}
}

// send sends a request to one agent, and returns the lease's holder, which is empty after a failure. It takes over the lease of
// a process on this machine that has exited.
//
// Only its timeout abandons the request, not the cancellation of ctx. An abandoned request can reach the agent after the
// release, and acquire the lease again.
func (l *lease) send(ctx context.Context, name string, request agentapi.Apply) agentapi.Applying {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaseRequestTimeout)
	defer cancel()
	agent := l.apply.cluster().Node(name).Agent()
	holder, err := agent.Apply(ctx, request)
	if err == nil && request.Host != "" && holder.Host == request.Host && hasExited(holder.PID) {
		request.Instead = holder.ID
		holder, err = agent.Apply(ctx, request)
	}
	if err != nil {
		return agentapi.Applying{}
	}
	return holder
}

// sendAll sends a request to all agents concurrently, and returns the holders in the order of the names.
func (l *lease) sendAll(ctx context.Context, request agentapi.Apply) []agentapi.Applying {
	holders := make([]agentapi.Applying, len(l.names))
	var wg sync.WaitGroup
	for i, name := range l.names {
		wg.Go(func() { holders[i] = l.send(ctx, name, request) })
	}
	wg.Wait()
	return holders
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
	return agentapi.Apply{ID: uuid.NewV4().String(), By: fmt.Sprintf("%s on %s (pid %d)", name, host, pid), Host: pidScope(), PID: pid}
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
