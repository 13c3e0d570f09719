// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package host

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agent"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/units"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enginebinary"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/logs"
)

var agentCommand = command.Command{
	Synopsis: "Run the host agent of a node",
	Usage:    "[-dir DIR] [options]",
	Help: `Runs the host agent in the foreground until SIGINT or SIGTERM. It reconciles the node with its spec
and supervises the engine. The engine keeps running if the agent exits or crashes, and the next
agent adopts it.

On a dedicated host (-systemd, as set up by holdfast agent install), it also finds, formats and
mounts disks, and runs the engine as a systemd service.

  $ holdfast agent -systemd
  $ holdfast agent -dir /tmp/a &
  $ curl --unix-socket /tmp/a/agent.sock http://agent/v1/status
  $ curl --unix-socket /tmp/a/agent.sock -X PUT --data @spec.json 'http://agent/v1/spec?dry_run=1'
  $ curl --unix-socket /tmp/a/agent.sock -X POST http://agent/v1/engine/restart`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		dir := flags.String("dir", units.DefaultDir, "the node's `directory`")
		socket := flags.String("socket", "", "`path` of the API's unix socket (default agent.sock in the directory,\nor "+units.DefaultSocket+" with the default directory)")
		systemd := flags.Bool("systemd", false, "manage a dedicated host: disks, users and units; requires root")
		logFile := flags.String("log-file", "", "append the log to this `file` instead of standard error")
		level := flags.String("log-level", "info", "log `level`: trace, debug, info, warn or error")
		return command.WithoutArgs(func(ctx context.Context) error {
			if *systemd {
				if err := needRoot("running the agent in systemd mode"); err != nil {
					return err
				}
			}
			return runAgent(ctx, env, agent.Options{Dir: *dir, Socket: *socket, Systemd: *systemd}, *logFile, *level)
		})
	},
}

func runAgent(ctx context.Context, env *command.Env, opts agent.Options, logFile, level string) (err error) {
	lvl := hclog.LevelFromString(level)
	if lvl == hclog.NoLevel {
		return command.Usage("-log-level %s: use trace, debug, info, warn or error", level)
	}
	if opts.Dir == units.DefaultDir && opts.Socket == "" {
		opts.Socket = units.DefaultSocket
	}
	opts.LogFile = logFile
	for _, p := range []*string{&opts.Dir, &opts.Socket, &opts.LogFile} { // the engine's command line needs absolute paths
		if *p == "" {
			continue
		}
		if *p, err = filepath.Abs(*p); err != nil {
			return err
		}
	}
	out := env.Stderr
	if logFile != "" {
		f, err := os.OpenFile(logFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
		if err != nil {
			return fmt.Errorf("open the agent's log: %w", err)
		}
		defer func() { err = errors.Join(err, f.Close()) }()
		out = f
	}
	if opts.Binary, err = os.Executable(); err != nil {
		return fmt.Errorf("find the path of this binary: %w", err)
	}
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	// The agent logs while it holds locks that the status needs, so a stalled disk must not block a log call.
	sinks, err := logs.Open(logs.Default(), logs.Options{Name: "agent", Level: lvl, Stderr: out})
	if err != nil {
		return err
	}
	defer func() {
		bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = sinks.Close(bounded) // there is no other log to report it in
	}()
	opts.Version, opts.Logger, opts.LogProblems = env.Version, sinks.Logger(), sinks
	return agent.Run(ctx, opts)
}

var agentReplaceStoreCommand = command.Command{
	Synopsis: "Recreate a lost store in its directory",
	Usage:    "[-dir DIR] PATH",
	Help: `Creates an empty store in the directory PATH to replace a lost one. The server rejoins as a new
member, replicates the data from the others, and then becomes a voter.

Use it for a store whose disk the agent does not manage: the agent cannot tell a lost disk from an
unmounted one. Acknowledged writes are on the other servers. It is refused if none of them is a
voter, or if the directory is not empty. Run it on one node at a time, and wait until holdfast node
status shows the server as a voter.

  $ sudo holdfast agent replace-store /srv/holdfast/data1/store`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		dir := flags.String("dir", units.DefaultDir, "the node's `directory`")
		return func(_ context.Context, args []string) error {
			if len(args) != 1 || !filepath.IsAbs(args[0]) {
				return command.Usage("expected one absolute PATH")
			}
			opts := agent.Options{Dir: *dir, Systemd: *dir == units.DefaultDir, Logger: hclog.NewNullLogger()}
			id, err := agent.ReplaceStore(opts, filepath.Clean(args[0]))
			if err != nil {
				return err
			}
			fmt.Fprintf(env.Stdout, "Created the store %s. The agent starts the engine with it within seconds. If you have stopped the engine, start it with systemctl or an apply.\n", id)
			return nil
		}
	},
}

var agentUpgradeEngineCommand = command.Command{
	Synopsis: "Use this binary when the engine next starts",
	Usage:    "",
	Help: `After an upgrade, an engine keeps using its previous binary, even after a crash, until it is
restarted deliberately. holdfast-engine.service runs this command when the engine stops, so that
"systemctl restart holdfast-engine" switches to the new binary. It does nothing after a crash, which
systemd reports in SERVICE_RESULT. A binary that failed to start is not tried again.

  $ sudo holdfast agent upgrade-engine`,
	Define: func(env *command.Env, _ *flag.FlagSet) command.Action {
		return command.WithoutArgs(func(context.Context) error {
			if result := env.Getenv("SERVICE_RESULT"); result != "" && result != "success" {
				return nil
			}
			if err := needRoot("upgrading the engine binary"); err != nil {
				return err
			}
			own, err := os.Executable()
			if err != nil {
				return err
			}
			return enginebinary.New(own, filepath.Dir(own)).Offer()
		})
	},
}
