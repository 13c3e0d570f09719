// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"context"
	"errors"
	"fmt"
	"net"

	"golang.org/x/crypto/ssh"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// DialContext connects to a TCP address from the machine, which also resolves names. The connection does not support
// deadlines, but closing it unblocks pending calls. The signature matches http.Transport.DialContext.
func (h *Host) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	switch network {
	case "tcp", "tcp4", "tcp6":
	default:
		return nil, &net.OpError{Op: "dial", Net: network, Err: net.UnknownNetworkError(network)}
	}
	return h.forward(ctx, network, address)
}

// DialUnix connects to a Unix socket on the machine, such as the agent's. If the user may not open the socket, it is
// opened as root through Config.Bridge. The connection does not support deadlines, but closing it unblocks pending
// calls. In addition to Run's errors, it returns ErrNoSocket and ErrSocketDenied.
func (h *Host) DialUnix(ctx context.Context, socket string) (net.Conn, error) {
	if !validPath(socket) {
		return nil, fmt.Errorf("%w: %q: %w", ErrConfig, socket, errPath)
	}
	if h.cfg.Forced {
		return h.bridge(ctx, socket)
	}
	conn, err := h.forward(ctx, "unix", socket)
	if err == nil || !errors.Is(err, ErrRefused) {
		return conn, err
	}
	// sshd returns the same error for a missing socket, denied access and disabled forwarding.
	if h.cfg.Bridge != nil {
		return h.bridge(ctx, socket)
	}
	return nil, h.noSocket(ctx, socket, err)
}

// forward opens a forwarding channel. Connecting is idempotent, so it is retried after a lost connection.
func (h *Host) forward(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := h.bound(ctx)
	defer cancel()
	return h.dialHeld(ctx, func(c *connection) (net.Conn, error) {
		while, cancel := c.while(ctx)
		defer cancel()
		conn, err := c.client.DialContext(while, network, address)
		if err == nil {
			return conn, nil
		}
		err = fmt.Errorf("connecting to %s from %s: %w", address, h.cfg.Address, err)
		switch {
		case ctx.Err() != nil:
			return nil, fmt.Errorf("connecting to %s from %s: %w", address, h.cfg.Address, ended(ctx))
		case errors.As(err, new(*ssh.OpenChannelError)):
			return nil, fmt.Errorf("%w: %w", ErrRefused, err)
		}
		return nil, c.lost(err)
	})
}

// noSocket inspects the machine to determine why a socket cannot be reached.
func (h *Host) noSocket(ctx context.Context, socket string, refusal error) error {
	_, err := h.Run(ctx, Command{What: "inspecting " + socket, Idempotent: true, Env: map[string]string{"SOCKET": socket},
		Script: `d=$(dirname -- "$SOCKET"); if [ -d "$d" ] && [ ! -x "$d" ]; then exit 4; fi
[ -S "$SOCKET" ] || exit 3
[ -w "$SOCKET" ] || exit 4`})
	e := &problem.Cause{What: socket + " of " + h.cfg.Address + " cannot be reached", Err: refusal}
	switch code := exitCode(err); {
	case code == 3:
		e.Err, e.Next = fmt.Errorf("%w: %w", ErrNoSocket, refusal), "Check that the holdfast agent runs there."
	case code == 4:
		e.Err, e.Next = fmt.Errorf("%w: %w", ErrSocketDenied, refusal), "Log in as root, or as a user that may become root by sudo."
	case err != nil:
		return errors.Join(refusal, err)
	default:
		e.Next = "Check that something listens on it, and that sshd's AllowStreamLocalForwarding is not off."
	}
	return e
}
