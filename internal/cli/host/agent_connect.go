// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package host

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/units"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

var agentConnectCommand = command.Command{
	Synopsis: "Connect standard input and output to the agent's socket",
	Usage:    "[SOCKET]",
	Help: `Connects standard input and output to the unix socket of an agent, ` + units.DefaultSocket + `
by default, until the agent closes the connection. The end of the input is forwarded and later
responses still arrive, but the agent treats it as a disconnect and cancels pending requests. This
lets a user without access to the socket reach the agent through sudo.

  $ ssh node1 sudo holdfast agent connect`,
	Define: func(env *command.Env, _ *flag.FlagSet) command.Action {
		return func(ctx context.Context, args []string) error {
			socket := units.DefaultSocket
			switch len(args) {
			case 0:
			case 1:
				socket = args[0]
			default:
				return command.Usage("expected at most one SOCKET, got %d", len(args))
			}
			conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: socket, Net: "unix"})
			if err != nil {
				return fmt.Errorf("%w: %w", problem.ErrAgentUnreachable, err)
			}
			return join(ctx, env.Stdin, env.Stdout, conn)
		}
	},
}

// join copies in to the connection and the connection to out, until the agent closes the connection, a write to out
// fails, or ctx is done. It does not wait for the goroutine that copies in, because that read may block forever.
func join(ctx context.Context, in io.Reader, out io.Writer, conn *net.UnixConn) error {
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	defer func() { _ = conn.Close() }() // all responses have been read
	go func() {
		if _, err := io.Copy(conn, in); err == nil {
			_ = conn.CloseWrite() // if the agent is gone, the other copy stops as well
		}
	}()
	_, err := io.Copy(out, conn)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil && !errors.Is(err, net.ErrClosed) {
		return fmt.Errorf("the connection to the agent was lost: %w", err)
	}
	return nil
}
