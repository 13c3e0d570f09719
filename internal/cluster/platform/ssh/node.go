// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package ssh

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/observer"
)

// node is one machine and the connection to it. Safe for concurrent use.
type node struct {
	name    string
	cfg     Node
	address string // the cluster address
	host    *sshhost.Host

	readOnly bool // as in Access
	// memory is how long an unreachable machine is not dialled again.
	memory time.Duration

	wg sync.WaitGroup // tracks the connection attempt
	mu struct {
		sync.Mutex
		expected string // the cluster ID passed to Expect, or ""
		trial    *trial // the attempt in progress, or a failed attempt that is cached until the time below; may be nil
		until    time.Time
		closed   bool
	}
}

// unreachableCacheTime is the default of node.memory. Observing a cluster queries each machine several times, and each attempt
// on a powered-off machine takes the full timeout.
const unreachableCacheTime = 5 * time.Second

// trial is one connection attempt, shared by all callers that wait for it.
type trial struct {
	done chan struct{} // closed by the attempt's goroutine once err is set; nothing is sent
	err  error
}

// try connects without waiting for a boot, unless already connected. The attempt continues in the background if ctx is
// cancelled, so that the next call reaches a machine whose login is slower than the caller's deadline. It runs until
// its own timeout or until close. An unreachable result is cached briefly.
func (n *node) try(ctx context.Context) error {
	n.mu.Lock()
	t := n.mu.trial
	if !n.mu.until.IsZero() && time.Now().After(n.mu.until) {
		t, n.mu.until = nil, time.Time{}
	}
	if n.mu.closed {
		t = nil
	} else if t == nil {
		t = &trial{done: make(chan struct{})}
		n.mu.trial = t
		n.wg.Go(func() {
			t.err = n.explainObserver(n.host.TryBriefly(context.Background()))
			n.mu.Lock()
			if errors.Is(t.err, sshhost.ErrUnreachable) {
				n.mu.until = time.Now().Add(n.memory)
			} else {
				n.mu.trial = nil
			}
			n.mu.Unlock()
			close(t.done)
		})
	}
	n.mu.Unlock()
	if t == nil {
		return sshhost.ErrClosed
	}
	select {
	case <-t.done:
		return t.err
	case <-ctx.Done():
		return fmt.Errorf("logging in to %s is slow: %w", n.cfg.Address, context.Cause(ctx))
	}
}

// wait connects, retrying while the machine may be booting.
func (n *node) wait(ctx context.Context) error {
	err := n.host.Connect(ctx)
	if err == nil {
		n.mu.Lock()
		defer n.mu.Unlock()
		if !n.mu.until.IsZero() {
			n.mu.trial, n.mu.until = nil, time.Time{} // drop the cached failure
		}
	}
	return err
}

// close closes the connection and waits for any connection attempt.
func (n *node) close() error {
	n.mu.Lock()
	n.mu.closed = true
	n.mu.Unlock()
	err := n.host.Close()
	n.wg.Wait()
	return err
}

func (n *node) expected() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.expected
}

// Agent implements platform.Communicator.
func (n *node) Agent() *agentapi.Client {
	return agentapi.NewClientWithDialer(n.DialAgent)
}

// DialAgent connects to the agent's socket. It is exported for platforms that are built on this one.
func (n *node) DialAgent(ctx context.Context) (net.Conn, error) {
	socket := socketPath
	if n.readOnly {
		socket = observer.Socket
	}
	return n.dial(ctx, func() (net.Conn, error) { return n.host.DialUnix(ctx, socket) })
}

// dial logs in without waiting for a boot, and calls open.
func (n *node) dial(ctx context.Context, open func() (net.Conn, error)) (net.Conn, error) {
	release, err := n.host.Hold(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	if err := n.try(ctx); err != nil {
		return nil, err
	}
	return open()
}

// Reserve implements platform.Reserver.
func (n *node) Reserve(ctx context.Context) (release func()) {
	release, err := n.host.Reserve(ctx)
	if err != nil {
		return func() {}
	}
	return release
}

// DialContext implements platform.Communicator.
func (n *node) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := n.dial(ctx, func() (net.Conn, error) {
		if n.readOnly { // the only address that callers dial is the engine's
			return n.host.DialUnix(ctx, observer.Socket)
		}
		return n.host.DialContext(ctx, network, address)
	})
	if err != nil {
		return nil, nodeError{n.name, err}
	}
	return conn, nil
}

// missingNode is the communicator of a node without a machine. All its connections fail.
type missingNode struct{ name string }

func (n missingNode) Agent() *agentapi.Client {
	return agentapi.NewClientWithDialer(func(context.Context) (net.Conn, error) { return nil, nodeError{n.name, errNoMachine} })
}

func (n missingNode) DialContext(context.Context, string, string) (net.Conn, error) {
	return nil, nodeError{n.name, errNoMachine}
}
