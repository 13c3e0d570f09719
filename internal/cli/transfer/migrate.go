// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package transfer

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/migrate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/move"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

var migrateCommand = command.Command{
	Synopsis: "Move a running Consul fleet to Holdfast, or back",
	Usage:    "[options]",
	Help: `Copies keys, ACLs with their secrets, external services and prepared queries, and keeps their IDs.
Both clusters need a management token. Run a command again to resume after an interruption.

A move has no outage. -prepare copies the data, and keeps Holdfast closed while you put a client node
in front of each agent of Consul. -switch reloads Consul's servers to apply their fence, copies the
last changes and the sessions, and opens Holdfast. Each step prints the next one.

  $ holdfast migrate -consul-addr 10.0.0.9:8500 -secrets readable -prepare -dry-run
  $ holdfast migrate -consul-addr 10.0.0.9:8500 -secrets readable -prepare
  $ holdfast migrate -consul-addr 10.0.0.9:8500 -switch
  $ holdfast migrate -consul-addr 10.0.0.9:8500 -switch -reverse
  $ holdfast migrate -finalize

The fence of a move is this configuration on each server of Consul:

  ` + migrate.MoveFence + `

Without these flags, the command copies neither sessions nor the services of agents, and opens Holdfast
once the clusters are equal. Stop all writers and fence Consul first or, with -follow, before the
cutover. It is refused while a lock is held or Consul accepts writes.

  $ holdfast migrate -consul-addr 10.0.0.9:8500 -secrets readable -follow
  $ holdfast migrate -consul-addr 10.0.0.9:8500 -reverse -overwrite -prune

The fence of such a migration omits read_rate.

A target that would grant more access than the source is refused. The way back deletes only what
Holdfast received from Consul and no longer has. A dry run names each deletion.

Choose how secrets are stored. Consul's Terraform provider, and the way back for new tokens, need
-secrets readable. Unless the flag or acl.secret_storage is set, the command prompts on a terminal,
and otherwise stores only hashes and warns.`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		o := migrateOptions{flags: flags}
		o.Define(env, flags)
		o.consul.define(env, flags)
		o.move.define(flags)
		flags.BoolVar(&o.DryRun, "dry-run", false, "list what would and would not be copied, and write nothing")
		flags.BoolVar(&o.follow, "follow", false, "copy changes until the cutover, which Enter or -cutover-file starts")
		flags.StringVar(&o.cutoverFile, "cutover-file", "", "start the cutover when this `file` is created; implies -follow")
		flags.BoolVar(&o.reverse, "reverse", false, "copy from Holdfast to Consul")
		flags.BoolVar(&o.Overwrite, "overwrite", false, "accept a target that is not empty, and replace what differs")
		flags.BoolVar(&o.Prune, "prune", false, "delete from the target what the source lacks and could store, except the token in use")
		flags.BoolVar(&o.PruneUncopied, "prune-uncopied", false, "with -prune, also delete what Holdfast has no record of receiving, such as newer data in Consul")
		flags.BoolVar(&o.AllowWiderAccess, "allow-wider-access", false, "accept a target that grants more access than the source")
		flags.BoolVar(&o.SkipUnsupported, "skip-unsupported", false, "leave behind what cannot be copied")
		flags.BoolVar(&o.AllowUnfenced, "allow-unfenced", false, "cut over although Consul accepts writes; later ones are lost")
		flags.BoolVar(&o.AllowHeldLocks, "allow-held-locks", false, "cut over although the source has locks; a holder that still runs may get a second one")
		defineSecrets(flags, &o.Secrets)
		flags.BoolVar(&o.abort, "abort", false, "delete what an incomplete migration has created in Holdfast, and accept clients again")
		o.approval = command.NewApproval(env, flags, command.ProceedUnattended)
		flags.BoolVar(&o.json, "json", false, "print JSON")
		return o.run
	},
}

type migrateOptions struct {
	command.Target
	migrate.Options
	flags                        *flag.FlagSet
	consul                       consulFlags
	move                         moveFlags
	approval                     *command.Approval
	cutoverFile                  string
	follow, reverse, abort, json bool
}

const (
	// quietTime is how long the source must be unchanged at the cutover.
	quietTime = time.Second
	// cutoverPoll is how often -cutover-file is checked.
	cutoverPoll = 20 * time.Millisecond
)

func (o *migrateOptions) validate(args []string) error {
	o.follow = o.follow || o.cutoverFile != ""
	switch {
	case len(args) > 0:
		return command.Usage("no arguments are accepted: use -consul-addr and -http-addr")
	case o.flags.Lookup("datacenter").Value.String() != "":
		return command.Usage("-datacenter is not supported: use the address of a node in that datacenter")
	case o.abort && (o.DryRun || o.follow || o.reverse || o.Overwrite || o.Prune):
		return command.Usage("-abort cannot be combined with -dry-run, -follow, -reverse, -overwrite or -prune")
	case o.abort && o.Secrets != "":
		return command.Usage("-abort cannot be combined with -secrets")
	case o.PruneUncopied && !o.Prune:
		return command.Usage("-prune-uncopied requires -prune")
	case o.DryRun:
	case o.follow && o.cutoverFile == "" && !o.Env.Interactive():
		return command.Usage("-follow needs a terminal, or -cutover-file")
	case o.cutoverFile != "":
		if _, err := os.Lstat(o.cutoverFile); !errors.Is(err, os.ErrNotExist) {
			return command.Usage("the cutover file %s exists or cannot be checked: remove it, and create it once the writers have stopped", o.cutoverFile)
		}
	}
	return nil
}

func (o *migrateOptions) run(ctx context.Context, args []string) error {
	if err := o.validate(args); err != nil {
		return err
	}
	if err := o.validateMove(); err != nil {
		return err
	}
	if o.move.steps() > 0 {
		return o.runMove(ctx)
	}
	if !o.abort && o.consul.address == "" {
		return command.Usage("-consul-addr or CONSUL_HTTP_ADDR is required")
	}
	if err := o.confirm(); err != nil {
		return err
	}
	target, to, done, err := connectHoldfast(ctx, &o.Target)
	if err != nil {
		return err
	}
	defer done()
	if o.abort {
		return o.runAbort(ctx, target, to)
	}
	consul, done, err := o.connectConsul(ctx)
	defer done()
	if err != nil {
		return err
	}
	source, from := consul.Target, consul.Info
	if o.reverse {
		source, from, target, to = target, to, source, from
	}
	if err := o.chooseSecrets(ctx, &from, &to); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	o.Quiet, o.Progress = quietTime, printableProgress(o.Env)
	if o.follow {
		o.Follow = func() <-chan struct{} { return o.awaitCutover(ctx) }
	}
	report, err := migrate.Run(ctx, source, from, target, to, o.Options)
	switch {
	case report == nil:
		return err
	case o.json:
		return cmp.Or(command.PrintJSON(o.Env.Stdout, report), err)
	}
	if o.DryRun && from.Product == migrate.Consul {
		defer fmt.Fprintln(o.Env.Stderr, o.Env.Hint("This is the plan of a migration with an outage. Add -prepare for that of a move, which also copies sessions, locks and services."))
	}
	return cmp.Or(printReport(o.Env.Stdout, report), err)
}

// chooseSecrets completes the option Secrets.
func (o *migrateOptions) chooseSecrets(ctx context.Context, from, to *migrate.Info) error {
	switch {
	case o.Secrets != "" && to.Product == migrate.Consul:
		return command.Usage("-secrets applies only to a migration into Holdfast: Consul always stores secrets")
	case o.Secrets != "" || o.DryRun:
	case o.follow && o.cutoverFile == "": // an operator is present to press Enter
		o.Secrets = askSecrets(ctx, o.Env, from, to, 0)
	case !o.json:
		o.Secrets = askSecrets(ctx, o.Env, from, to, choiceTimeout)
	}
	return ctx.Err()
}

// connectHoldfast connects to the cluster of the -http-addr flag.
func connectHoldfast(ctx context.Context, t *command.Target) (migrate.Target, migrate.Info, func(), error) {
	cfg, err := t.Config()
	if err != nil {
		return nil, migrate.Info{}, nil, err
	}
	cfg.Addresses = t.Addrs()
	target, info, done, err := migrate.ConnectHoldfast(ctx, cfg)
	if err != nil {
		return nil, info, nil, unreachable("Holdfast", "Check -http-addr and -ca-file, and provide a management token with -token-file.", err)
	}
	return target, info, done, nil
}

func unreachable(product, next string, err error) error {
	if _, explained := errors.AsType[*problem.Cause](err); explained {
		return err
	}
	return &problem.Cause{What: product + " cannot be read", Why: err.Error(), Next: next, Err: err}
}

// awaitCutover returns a channel that is closed when the operator requests the cutover.
func (o *migrateOptions) awaitCutover(ctx context.Context) <-chan struct{} {
	requested := make(chan struct{})
	if o.cutoverFile == "" {
		o.Progress("Following changes. To cut over, stop all writers, fence Consul, and press Enter")
		o.Env.DiscardInput()
		go func() { // runs until the process exits if nothing is typed
			if _, err := bufio.NewReader(o.Env.Stdin).ReadString('\n'); err == nil {
				close(requested)
			}
		}()
		return requested
	}
	o.Progress("Following changes. To cut over, stop all writers, fence Consul, and create %s", o.cutoverFile)
	go func() {
		for tick := time.Tick(cutoverPoll); ctx.Err() == nil; <-tick {
			if _, err := os.Lstat(o.cutoverFile); err == nil {
				close(requested)
				return
			}
		}
	}()
	return requested
}

// confirm prompts before a migration that deletes or replaces data.
func (o *migrateOptions) confirm() error {
	target := "Holdfast"
	if o.reverse {
		target = "Consul"
	}
	var effects []string
	if o.abort {
		effects = append(effects, "This deletes everything that the incomplete migration has created in Holdfast. "+
			"During a move, it first reloads the servers of Consul one by one, and changes their leader.")
	}
	if o.Overwrite {
		effects = append(effects, "This replaces the keys and objects in "+target+" that differ from the source. -dry-run counts them.")
	}
	if o.Prune {
		effects = append(effects, "This deletes from "+target+" what the source lacks. -dry-run lists it.")
	}
	if o.DryRun || len(effects) == 0 {
		return nil
	}
	return o.approval.Confirm(command.Question{Effects: effects, Text: "Continue?"})
}

func (o *migrateOptions) runAbort(ctx context.Context, target migrate.Target, info migrate.Info) error {
	var unchecked string
	if info.Move.Phase == migrateproto.Preparing {
		var err error
		unchecked, err = o.withdraw(ctx, move.Cluster{Target: target, Info: info})
		if err != nil {
			return err
		}
	}
	done, err := migrate.Abort(ctx, target, info)
	if err != nil {
		return err
	}
	done.Unchecked = unchecked
	if done.Keys > 0 {
		fmt.Fprintln(o.Env.Stderr, o.Env.Hint("If the history of keys is enabled, it keeps the deleted values. To erase them, run holdfast kv purge-history -recurse PREFIX."))
	}
	if o.json {
		return command.PrintJSON(o.Env.Stdout, done)
	}
	fmt.Fprintf(o.Env.Stdout, "Deleted %d keys and %d other objects. The cluster accepts clients again.\n", done.Keys, done.Objects)
	if len(done.KeptTokens) > 0 {
		fmt.Fprintf(o.Env.Stdout, "Copied management tokens remain: %s\n", strings.Join(done.KeptTokens, ", "))
	}
	if unchecked != "" {
		printable.Fprintf(o.Env.Stdout, "Consul could not be checked for the fence: %s\nIf you have added it, remove the fence from the files of its servers, or their next reload stops Consul.\n", unchecked)
	}
	return nil
}
