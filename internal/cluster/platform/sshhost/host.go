// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"
)

// maxSessions limits concurrent commands. It is below OpenSSH's default MaxSessions of 10 per connection, in case fewer
// are available.
const maxSessions = 6

// Host is one machine. Safe for concurrent use.
type Host struct {
	cfg    Config
	redact *redactor

	// over is cancelled by Close.
	over  context.Context
	close context.CancelCauseFunc
	// dialing is a mutex that is held while connecting. It is never closed.
	dialing chan struct{}
	// keys holds host keys fetched by HostKey.Again. It is guarded by dialing.
	keys []string
	// opened maps each server's address to the client key that it accepted. It is guarded by dialing.
	opened map[string]ssh.PublicKey
	// sessions is a semaphore for running commands. It is never closed.
	sessions chan struct{}

	mu struct {
		sync.Mutex
		conn   *connection // nil until connected
		rights *rights     // nil until probed
	}
}

// New returns a Host for a machine. It does not connect yet.
func New(cfg Config) (*Host, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	secrets := append([]string{os.Getenv(EnvironmentKey)}, cfg.Secrets...)
	for _, e := range append([]Endpoint{cfg.Endpoint}, cfg.Jump...) {
		secrets = append(secrets, e.Key.Passphrase, string(e.Key.PEM))
	}
	h := &Host{cfg: cfg, redact: newRedactor(secrets), opened: map[string]ssh.PublicKey{},
		dialing: make(chan struct{}, 1), sessions: make(chan struct{}, maxSessions)}
	h.over, h.close = context.WithCancelCause(context.Background())
	return h, nil
}

// Close closes the connection and cancels all calls. Remote commands may keep running.
func (h *Host) Close() error {
	h.close(ErrClosed)
	h.dialing <- struct{}{} // a dial in progress has been cancelled and will release it
	defer func() { <-h.dialing }()
	h.mu.Lock()
	c := h.mu.conn
	h.mu.Unlock()
	if c != nil {
		c.close()
	}
	return nil
}

// Connect logs in, unless the connection is already open.
func (h *Host) Connect(ctx context.Context) error { return h.logIn(ctx, h.cfg.BootTimeout) }

// Try is like Connect, but makes a single attempt instead of waiting for a booting machine.
func (h *Host) Try(ctx context.Context) error { return h.logIn(ctx, -1) }

func (h *Host) logIn(ctx context.Context, boot time.Duration) error {
	release, err := h.Hold(ctx)
	if err != nil {
		return err
	}
	defer release()
	_, err = h.connect(ctx, boot)
	return err
}

// connect returns the open connection, or dials a new one. boot has the meaning of Config.BootTimeout. The caller must
// have called Hold.
func (h *Host) connect(ctx context.Context, boot time.Duration) (*connection, error) {
	ctx, cancel := h.bound(ctx)
	defer cancel()
	select {
	case h.dialing <- struct{}{}:
		defer func() { <-h.dialing }()
	case <-ctx.Done():
		return nil, ended(ctx)
	}
	if h.over.Err() != nil {
		return nil, ErrClosed
	}
	if ctx.Err() != nil {
		return nil, ended(ctx)
	}
	h.mu.Lock()
	old := h.mu.conn
	h.mu.Unlock()
	if old != nil {
		if !old.ended() {
			return old, nil
		}
		old.close() // wait for its goroutines
	}
	c, err := h.dial(ctx, boot)
	h.mu.Lock()
	h.mu.conn = c
	h.mu.Unlock()
	return c, err
}

// bound returns a context that Close also cancels.
func (h *Host) bound(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(h.over, func() { cancel(ErrClosed) })
	return ctx, func() { stop(); cancel(nil) }
}

// repeat runs an idempotent operation, and retries it after a lost connection. The parameter times limits the number of
// retries.
func repeat[T any](ctx context.Context, h *Host, times int, do func(*connection) (T, error)) (T, error) {
	release, err := h.Hold(ctx)
	if err != nil {
		return *new(T), err
	}
	defer release()
	for {
		var result T
		c, err := h.connect(ctx, h.cfg.BootTimeout)
		if err == nil {
			result, err = do(c)
		}
		if err == nil || times <= 0 || !errors.Is(err, ErrConnectionLost) || ctx.Err() != nil || h.over.Err() != nil {
			return result, err
		}
		times--
	}
}

// lost wraps a transport error in ErrConnectionLost. It also closes the connection, whose watcher may not have noticed
// the failure yet.
func (c *connection) lost(err error) error {
	c.lose(err)
	<-c.done
	if cause := c.cause(); cause != nil && !errors.Is(err, cause) {
		return fmt.Errorf("%w: %w: %w", ErrConnectionLost, cause, err)
	}
	return fmt.Errorf("%w: %w", ErrConnectionLost, err)
}
