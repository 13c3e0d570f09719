// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package remote

import (
	"context"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
)

var consoleCommand = command.Command{
	Synopsis: "Open the web console on this machine",
	Usage:    "[options]",
	Help: `Serves the console of a cluster on a loopback port, and prints a link to it. It runs until it is
interrupted. The browser has the permissions of this command, and needs no certificate or token.

Only the browser that opens the link first is admitted, so other users of this machine and other
sites gain no access. If the link is opened in a second one, both lose it, and a new link is printed.

  $ holdfast console -location gce:acme-prod/orders`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		return command.WithoutArgs(func(ctx context.Context) error {
			if t.Observer(ctx) {
				return command.Refuse("an observer's key cannot read the console", "Use an operator's key, and unset HOLDFAST_READ_ONLY.")
			}
			cfg, err := t.Config()
			if err != nil {
				return err
			}
			cfg.Addresses = t.Addrs()
			nodes, err := newUpstream(cfg)
			if err != nil {
				return command.Usage("%w", err)
			}
			defer nodes.transport.CloseIdleConnections()
			ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
			defer stop()
			listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
			if err != nil {
				return err
			}
			fmt.Fprintln(env.Stderr, "Open this link in your browser, and press Ctrl-C when you are done:")
			server := &http.Server{ReadHeaderTimeout: 10 * time.Second, Handler: newGate(listener.Addr().String(), nodes, func(link string, reused bool) {
				if reused {
					fmt.Fprintln(env.Stderr, "The link was opened twice, so its session has ended. If that was not you, review `holdfast events`. The new link is:")
				}
				fmt.Fprintln(env.Stdout, link)
			})}
			defer context.AfterFunc(ctx, func() { _ = server.Close() })() // Serve reports the outcome
			if err := server.Serve(listener); ctx.Err() == nil {
				return err
			}
			return nil
		})
	},
}
