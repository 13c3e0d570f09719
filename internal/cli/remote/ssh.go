// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package remote

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/term"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

var sshCommand = command.Command{
	Synopsis: "Open a shell on the machine of a node",
	Usage:    "[options] NODE [COMMAND …]",
	Verbatim: 2,
	Help: `Logs in with the user, key, route and host keys that Terraform uses for the location. It needs
neither the node's agent nor its engine. As with ssh, the machine's shell runs the words of COMMAND,
and its exit code is returned. COMMAND has a terminal unless its input or output is redirected.

  $ holdfast ssh -location gce:acme-prod/orders a
  $ holdfast ssh -location gce:acme-prod/orders a sudo journalctl -u holdfast-engine`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		location := command.NewLocation(env, flags)
		return func(ctx context.Context, args []string) error {
			if len(args) == 0 {
				return command.Usage("NODE is required; `holdfast members` lists the nodes")
			}
			cluster, err := location.Cluster(ctx)
			if err != nil {
				return err
			}
			open, err := cluster.LogIn(ctx, args[0])
			if err != nil {
				return err
			}
			shell := sshhost.Shell{Line: strings.Join(args[1:], " "), Stdin: env.Stdin, Stdout: env.Stdout, Stderr: env.Stderr}
			watched := shell.Line == "" || command.TerminalWidth(env.Stdout) > 0 // a terminal would change the bytes of redirected output
			if keyboard, ok := env.Stdin.(*os.File); ok && watched && env.Interactive() {
				err = onTerminal(ctx, keyboard, cmp.Or(env.Getenv("TERM"), "xterm"), shell, open)
			} else {
				err = open(ctx, shell)
			}
			if exit, ok := errors.AsType[*sshhost.ExitError](err); ok && exit.Code > 0 {
				return command.ExitCode(exit.Code)
			}
			return err
		}
	},
}

// resizeInterval is how often the size of the terminal is read. Windows has no signal for a change.
const resizeInterval = 250 * time.Millisecond

// onTerminal passes each key to the session as it is typed, and restores the terminal afterwards.
func onTerminal(ctx context.Context, keyboard *os.File, kind string, shell sshhost.Shell, open func(context.Context, sshhost.Shell) error) (err error) {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	before, err := term.MakeRaw(int(keyboard.Fd()))
	if err != nil {
		return fmt.Errorf("configure the terminal: %w", err)
	}
	defer func() { err = cmp.Or(err, term.Restore(int(keyboard.Fd()), before)) }()

	resized := make(chan sshhost.WindowSize)
	shell.Terminal = &sshhost.Terminal{Type: kind, Size: windowSize(), Resized: resized}
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for last := shell.Terminal.Size; retry.Sleep(ctx, resizeInterval); {
			if size := windowSize(); size != last {
				select {
				case resized <- size:
					last = size
				case <-ctx.Done():
				}
			}
		}
	})
	err = open(ctx, shell)
	stop()
	watcher.Wait()
	return err
}

// windowSize returns the size of the terminal that shows the output, or the traditional one.
func windowSize() sshhost.WindowSize {
	for _, screen := range []*os.File{os.Stdout, os.Stderr} {
		if columns, rows, err := term.GetSize(int(screen.Fd())); err == nil {
			return sshhost.WindowSize{Columns: columns, Rows: rows}
		}
	}
	return sshhost.WindowSize{Columns: 80, Rows: 24}
}
