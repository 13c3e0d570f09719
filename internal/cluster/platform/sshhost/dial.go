// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/sockerr"
)

// step is the stage at which a login attempt failed.
type step int

const (
	stepReach step = iota // no connection to the server's port
	stepHello             // the server has not presented its host key
	stepKey               // the host key was refused
	stepLogin             // the host key is valid, but authentication failed
)

// attemptError records the endpoint, stage and cause of a failed attempt.
type attemptError struct {
	at   step
	on   Endpoint
	keys string // source of the client keys; set only at stepLogin
	err  error
}

func (e *attemptError) Error() string { return e.on.name() + ": " + e.err.Error() }
func (e *attemptError) Unwrap() error { return e.err }

// mayBeBooting reports whether err is typical of a booting machine. A machine that has presented its host key has finished
// booting.
func mayBeBooting(err error) bool {
	attempt, ok := errors.AsType[*attemptError](err)
	if !ok {
		return false
	}
	switch attempt.at {
	case stepReach:
		if errors.Is(err, ErrProxy) {
			return false // the proxy command could not be started
		}
		if channel, ok := errors.AsType[*ssh.OpenChannelError](err); ok {
			return channel.Reason == ssh.ConnectionFailed // the jump host could not reach it
		}
		if name, ok := errors.AsType[*net.DNSError](err); ok && name.IsNotFound {
			return false
		}
		network, ok := errors.AsType[net.Error](err)
		return ok && network.Timeout() || errors.Is(err, context.DeadlineExceeded) || dialRefused(err)
	case stepHello:
		return broken(err) || errors.Is(err, context.DeadlineExceeded)
	case stepKey, stepLogin:
	}
	return false
}

func dialRefused(err error) bool {
	for _, e := range []error{sockerr.Refused, sockerr.Reset, sockerr.HostUnreachable, sockerr.NetUnreachable, sockerr.HostDown} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

const (
	firstPause   = 200 * time.Millisecond
	longestPause = 5 * time.Second
	// keysBound is how long dial keeps refetching a machine's host keys after it has rejected one. A small machine
	// takes seconds to generate each key.
	keysBound = time.Minute
)

// dial connects and logs in. Failures that are typical of a booting machine are retried for the duration boot, and all
// others are final.
func (h *Host) dial(ctx context.Context, boot time.Duration) (*connection, error) {
	began, pause := time.Now(), firstPause
	var refused time.Time // time of the first of the consecutive host key rejections
	var unasked error     // last error from fetching the host keys
	for {
		c, err := h.attempt(ctx)
		if err == nil {
			return c, nil
		}
		if ctx.Err() != nil {
			return nil, h.explain(fmt.Errorf("%w: %w", ended(ctx), err))
		}
		keys := h.mayPublishKeys(err)
		switch {
		case !keys:
			refused = time.Time{}
		case refused.IsZero():
			refused = time.Now()
		}
		comes := mayBeBooting(err) || h.cfg.UserCreatedAtBoot && errors.Is(err, ErrAuth) || keys && time.Since(refused)+pause <= keysBound
		if !comes || time.Since(began)+pause > boot {
			return nil, h.explain(errors.Join(err, unasked))
		}
		h.cfg.Progress(fmt.Sprintf("waiting for %s: %v", h.cfg.target(), err))
		if !retry.Sleep(ctx, pause) {
			return nil, h.explain(fmt.Errorf("%w: %w", ended(ctx), err))
		}
		pause = min(2*pause, longestPause)
		if keys {
			unasked = h.refetchHostKeys(ctx)
		}
	}
}

// mayPublishKeys reports whether an attempt failed on a host key that the machine may not have published yet.
func (h *Host) mayPublishKeys(err error) bool {
	attempt, ok := errors.AsType[*attemptError](err)
	return h.cfg.HostKey.Again != nil && errors.Is(err, ErrHostKey) && ok && attempt.on.target() == h.cfg.target()
}

// refetchHostKeys fetches the host keys again. The caller must hold h.dialing.
func (h *Host) refetchHostKeys(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, h.cfg.AttemptTimeout) // the callback might otherwise retry for minutes
	defer cancel()
	keys, err := h.cfg.HostKey.Again(ctx)
	if err != nil {
		return fmt.Errorf("fetching its host keys again: %w", err)
	}
	if len(keys) > 0 {
		h.keys = keys
	}
	return nil
}

// endpoints returns the jump hosts followed by the machine, with its most recently fetched host keys.
func (h *Host) endpoints() []Endpoint {
	machine := h.cfg.Endpoint
	if len(h.keys) > 0 {
		machine.HostKey.Given = h.keys
	}
	return append(slices.Clip(h.cfg.Jump), machine)
}

// attempt makes one attempt to connect to the machine through the jump hosts.
func (h *Host) attempt(ctx context.Context) (_ *connection, failure error) {
	if h.cfg.Attempts != nil {
		select {
		case h.cfg.Attempts <- struct{}{}:
			defer func() { <-h.cfg.Attempts }()
		case <-ctx.Done():
			return nil, ended(ctx)
		}
	}
	// Decrypting a key can take seconds, which must not count as the machine's silence.
	endpoints := h.endpoints()
	var loaded []*credentials
	for _, e := range endpoints {
		keys, err := e.Key.load()
		if err != nil {
			return nil, &attemptError{at: stepLogin, on: e, err: err}
		}
		defer keys.close()
		loaded = append(loaded, keys)
	}
	ctx, cancel := context.WithTimeout(ctx, h.cfg.AttemptTimeout)
	defer cancel()
	var chain []*ssh.Client
	var base *watchedConn
	defer func() {
		if failure != nil && base != nil {
			closeChain(base, chain)
		}
	}()
	var last *watchedConn
	for i, e := range endpoints {
		// Detect local problems before connecting.
		check, err := newHostKeyCheck(e)
		if err != nil {
			return nil, &attemptError{at: stepKey, on: e, err: err}
		}
		keys := loaded[i]
		offer := newOffer(keys.signers, h.opened[e.target()])
		var client *ssh.Client
		for client == nil {
			if last, err = h.reach(ctx, chain, e); err != nil {
				return nil, err
			}
			if len(chain) == 0 {
				base = last
			}
			before := len(offer.left)
			client, err = login(ctx, base, last, e, check, keys, offer)
			if err != nil && (!errors.Is(err, ErrAuth) || len(offer.left) == 0 || len(offer.left) == before) {
				return nil, err
			}
			if err != nil {
				_ = last.Close() // not authenticated, so nothing is lost
			}
		}
		h.opened[e.target()] = offer.shown
		chain = append(chain, client)
	}
	return newConnection(base, last, chain, h.cfg.Keepalive), nil
}

// reach connects to an endpoint, through the last of the jump hosts before it.
func (h *Host) reach(ctx context.Context, chain []*ssh.Client, e Endpoint) (*watchedConn, error) {
	dial := (&net.Dialer{}).DialContext
	switch {
	case len(chain) > 0:
		dial = chain[len(chain)-1].DialContext
	case len(h.cfg.Proxy) > 0:
		dial = func(ctx context.Context, _, _ string) (net.Conn, error) { return h.dialProxy(ctx, e) }
	case h.cfg.Dial != nil:
		dial = h.cfg.Dial
	}
	raw, err := dial(ctx, "tcp", e.target())
	if err != nil {
		return nil, &attemptError{at: stepReach, on: e, err: err}
	}
	return watch(raw), nil
}

// login performs the handshake over conn with the next keys of offer. If ctx is cancelled, it aborts by closing base.
func login(ctx context.Context, base net.Conn, conn *watchedConn, e Endpoint, check *hostKeyCheck, keys *credentials, offer *offer) (*ssh.Client, error) {
	stop := context.AfterFunc(ctx, func() { _ = base.Close() })
	defer stop()
	c, channels, requests, err := ssh.NewClientConn(conn, e.target(), &ssh.ClientConfig{
		User:              e.User,
		Auth:              []ssh.AuthMethod{offer.method()},
		HostKeyCallback:   check.check,
		HostKeyAlgorithms: check.algorithms(),
	})
	if err == nil {
		return ssh.NewClient(c, channels, requests), nil
	}
	if ctx.Err() != nil {
		err = ctx.Err()
	}
	switch {
	case check.seen && check.verdict != nil:
		return nil, &attemptError{at: stepKey, on: e, err: check.verdict}
	case check.seen && !broken(err) && ctx.Err() == nil:
		// After the host key check, only authentication can have failed.
		return nil, &attemptError{at: stepLogin, on: e, keys: keys.source, err: fmt.Errorf("%w: %w", ErrAuth, err)}
	case check.seen:
		return nil, &attemptError{at: stepLogin, on: e, keys: keys.source, err: fmt.Errorf("%w: %w", ErrConnectionLost, err)}
	}
	if proxy, ok := conn.Conn.(*proxyConn); ok {
		err = proxy.failure(err)
	}
	return nil, &attemptError{at: stepHello, on: e, err: err}
}

// explain converts a failed attempt to an error with advice for the operator.
func (h *Host) explain(err error) error {
	attempt, ok := errors.AsType[*attemptError](err)
	if !ok {
		return err
	}
	e := &problem.Cause{What: attempt.on.name() + " cannot be reached over SSH", Err: err}
	machine := attempt.on.Address
	refusal, _ := errors.AsType[*HostKeyError](err)
	switch {
	case refusal != nil && refusal.Source == pinStoreSource:
		e.What = machine + " has a different host key"
		e.Next = "If the machine was replaced, change the node's instance_id. If its keys were regenerated, check them on its console " +
			"(ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub), set the node's host_keys to the new fingerprint, and apply. " +
			"Otherwise another host is impersonating it; no command was sent to it. " +
			"To destroy the cluster instead, put the verified keys in the known hosts file, and unset record_host_keys."
	case errors.Is(err, ErrHostKey) && attempt.on.Instance.Zone != "":
		e.What = "machine " + attempt.on.Instance.Name + " has a different host key"
		e.Next = "If its keys were regenerated, check them on its console (ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub), set the node's " +
			"host_keys to the new fingerprint, and apply. Otherwise another host is impersonating it; no secret was sent to it."
	case errors.Is(err, ErrHostKey):
		e.What = machine + " has a different host key"
		e.Next = "If it was reinstalled, check its keys on its console (ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub) and " +
			"replace the expected key with the new one. Otherwise another host is impersonating it; no key and no command was sent to it."
	case errors.Is(err, ErrHostKeyUnknown):
		e.What = machine + " cannot be authenticated"
		e.Next = "Compare the key with the one on its console (ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub) and add it to the configuration or " +
			"to the known_hosts file, or enable recording it on first use."
	case errors.Is(err, ErrKnownHosts):
		e.Next = "Correct that line, or specify another file."
	case errors.Is(err, ErrPassphrase):
		e.Next = "Specify the passphrase, or add the key to an ssh-agent (ssh-add) and use that."
	case errors.Is(err, ErrNoKey):
		e.Next = "Configure a private key or its file, set " + EnvironmentKey + ", or start an ssh-agent and add the key (ssh-add)."
	case errors.Is(err, ErrAuth) && h.cfg.LoginAdvice != nil && attempt.on.target() == h.cfg.target():
		e.Next = h.cfg.LoginAdvice(attempt.keys)
	case errors.Is(err, ErrAuth):
		e.Next = fmt.Sprintf("Check the user name, and that the public key of %s is in ~%s/.ssh/authorized_keys on the machine.", attempt.keys, attempt.on.User)
	case attempt.at == stepReach || attempt.at == stepHello:
		if !errors.Is(err, ErrClosed) {
			e.Err = fmt.Errorf("%w: %w", ErrUnreachable, err)
		}
		e.Next = "Check that the machine is running, that its SSH server listens on that port, and that no firewall blocks it."
		if errors.Is(err, ErrProxy) {
			e.Next = "Run the proxy command in a terminal: it must print the server's SSH banner without prompting. Check its credentials, and that " +
				"the firewall admits the proxy to the SSH port."
		}
		e.Next = cmp.Or(h.cfg.RouteAdvice, e.Next)
	}
	return e
}
