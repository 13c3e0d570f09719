// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package operator

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/drill"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/drill/stall"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// RunThawer runs the helper process of a drill, and returns its exit code.
func RunThawer(stderr io.Writer) int {
	if err := stall.Serve(); err != nil {
		fmt.Fprintf(stderr, "Error: %v\n", err)
		return command.ExitFailed
	}
	return command.ExitOK
}

// localDirectories are the default locations of a drill's cluster: next to the Terraform configuration, and where "make
// run" creates its cluster.
var localDirectories = []string{".holdfast", "examples/local/.holdfast"}

var drillStallCommand = command.Command{
	Synopsis: "Stall a disk of a local cluster under load",
	Usage:    "[options]",
	Help: `Freezes the file system of a disk, on one server or on all, while clients write at a constant rate.
Every second, it shows writes, errors, the median and maximum latency, the age of the oldest pending
write, and whether each node's log writes to the data disk (primary) or the side disk (secondary).
During the stall, it sends stale reads to every server, and DNS queries if they need no leader.
Finally, it reads every acknowledged key from every server.

A separate process always thaws the disk, even after kill -9 of this command. It freezes only a loop
device that is backed by one of the cluster's images, mounted in its directory and used by that node
alone. Requires root.

  $ holdfast drill stall                                 the leader's data disk, 5 s
  $ holdfast drill stall -node all                       every data disk; only failover helps
  $ holdfast drill stall -node follower -duration 30s
  $ holdfast drill stall -disk both -rate 1000 -clients 64
  $ holdfast drill stall -directory /srv/orders -json > drill.json

The keys have the prefix holdfast-drill/ and are deleted afterwards. The exit status is 1 if a server
lacks an acknowledged key, or does not answer a read within 5 s although it may not exit
(storage.max_sync_exit). The latency of writes does not affect it.`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		var o drill.Options
		flags.StringVar(&o.Directory, "directory", "", "`directory` of the local cluster. HOLDFAST_DIRECTORY, or the first of\n.holdfast and examples/local/.holdfast that exists")
		flags.StringVar(&o.Node, "node", "leader", "`node` whose disk to stall: a name, leader, follower or all")
		flags.StringVar(&o.Disk, "disk", "data", "`disk` to stall: data (or data2 … with several stores), side, or both")
		flags.DurationVar(&o.Duration, "duration", 5*time.Second, fmt.Sprintf("`duration` of the stall, at most %v", stall.Most))
		flags.IntVar(&o.Clients, "clients", 16, "`number` of clients, each with one write in flight")
		flags.Float64Var(&o.Rate, "rate", 200, "total `writes` per second")
		flags.DurationVar(&o.Warmup, "warmup", 3*time.Second, "`duration` of the load before the stall")
		flags.DurationVar(&o.After, "after", 5*time.Second, "`duration` of the load after the stall")
		flags.BoolVar(&o.Keep, "keep", false, "keep the keys afterwards")
		asJSON := flags.Bool("json", false, "print the result as JSON; progress goes to standard error")
		return command.WithoutArgs(func(ctx context.Context) error {
			if o.Directory == "" {
				o.Directory = localDirectory(env)
			}
			if err := o.Validate(); err != nil {
				return command.Usage("%w", err)
			}
			return drillStall(ctx, env, o, *asJSON)
		})
	},
}

// localDirectory returns the cluster directory to use if -directory is not set.
func localDirectory(env *command.Env) string {
	if d := env.Getenv("HOLDFAST_DIRECTORY"); d != "" {
		return d
	}
	for _, d := range localDirectories {
		if _, err := os.Stat(filepath.Join(d, "cluster.json")); err == nil {
			return d
		}
	}
	return localDirectories[0]
}

func drillStall(ctx context.Context, env *command.Env, o drill.Options, asJSON bool) error {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find the path of this binary: %w", err)
	}
	o.Thawer = append([]string{self}, ThawerArgs...)
	text := &drill.Text{W: env.Stdout}
	if asJSON {
		text.W = env.Stderr
	}
	r, err := drill.Run(ctx, o, text)
	switch {
	case err == nil || errors.Is(err, drill.ErrLost) || errors.Is(err, drill.ErrUnanswered):
		perr := text.Summary(r)
		if asJSON {
			perr = command.PrintJSON(env.Stdout, r)
		}
		return errors.Join(err, perr)
	case ctx.Err() != nil && errors.Is(err, ctx.Err()):
		return &problem.Cause{What: "the drill was interrupted", Why: "a signal was received", Next: "The disk is thawed and the keys are deleted; you can run the drill again."}
	case errors.Is(err, stall.ErrFrozen):
		return &problem.Cause{What: "the drill cannot start", Why: err.Error(), Next: "Wait for the drill that froze it; if no drill is running, thaw it with `fsfreeze -u` and its mount point."}
	}
	return err
}
