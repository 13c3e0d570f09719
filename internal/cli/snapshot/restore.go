// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package snapshot

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
)

var snapshotRestoreCommand = command.Command{
	Synopsis: "Replace keys, sessions, catalog and ACLs from a file",
	Usage:    "[options] FILE",
	Help: `Replaces the cluster's keys, sessions, locks, catalog, prepared queries, and ACL tokens, policies
and roles with those in FILE. EVERYTHING WRITTEN SINCE THE FILE WAS SAVED IS LOST, so save the cluster
first. The effects on tokens and locks are printed before the restore starts. -dry-run prints
them too, and fails if a server refuses FILE. If no server can check FILE, for example because
your token may not restore, -dry-run prints a warning and succeeds.

Tokens that are not in FILE stop working, possibly including yours, and deleted tokens that are in
FILE work again. -keep-acls prevents both. A restore never reopens ACL bootstrap. A lock that its
holder loses cannot be acquired until its lock delay has expired.

The cluster keeps serving, and each partition changes atomically. Indexes only rise. Servers and cluster
settings, including acl.enabled, do not change. The file is verified before anything changes.
An encrypted file is decrypted here, in memory: the servers never receive the identity.

  $ holdfast snapshot restore backup.snap
  $ holdfast snapshot restore -partition p2 backup.snap
  $ holdfast snapshot restore -other-cluster -keep-acls production.snap`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		var o snapshotRestore
		o.Define(env, flags)
		flags.StringVar(&o.Partition, "partition", "", "`name` of the partition to restore (default: all in FILE)")
		flags.BoolVar(&o.otherCluster, "other-cluster", false, "allow a snapshot of another cluster")
		flags.BoolVar(&o.onlyEmpty, "only-empty", false, "fail if the cluster contains keys")
		flags.BoolVar(&o.keepACLs, "keep-acls", false, "keep the cluster's ACL tokens, policies and roles, and ignore those in FILE")
		flags.BoolVar(&o.dryRun, "dry-run", false, "check that FILE can be restored and print the effects on tokens and locks, without restoring")
		flags.BoolVar(&o.json, "json", false, "print JSON")
		o.identity.define(flags)
		return command.WithArg("FILE", o.run)
	},
}

type snapshotRestore struct {
	command.Target
	otherCluster, onlyEmpty, keepACLs, dryRun, json bool
	identity                                        identityFile
}

func (o *snapshotRestore) run(ctx context.Context, file string) error {
	c, _, done, err := o.Client(ctx)
	if err != nil {
		return err
	}
	defer done()
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // it was only read
	m, plain, err := checkSnapshot(ctx, f, o.identity, nil)
	if err != nil {
		return err
	}
	effects := o.inspect(ctx, c, m).describe()
	what := api.Restore{Partition: o.Partition, OtherCluster: o.otherCluster, OnlyEmpty: o.onlyEmpty, KeepACLs: o.keepACLs}
	if o.dryRun {
		err := c.CheckRestore(ctx, plain, plain.Size(), what)
		return cmp.Or(ctx.Err(), o.reportDryRun(effects, err))
	}
	fmt.Fprintln(o.Env.Stderr, strings.Join(effects, "\n"))
	err = c.RestoreSnapshot(ctx, plain, plain.Size(), what)
	if errors.Is(err, api.ErrOutcomeUnknown) {
		return fmt.Errorf("the connection to the node was lost, so the cluster may have either the old keys or those of %s: %w", file, err)
	}
	if err != nil {
		return err
	}
	if o.json {
		return command.PrintJSON(o.Env.Stdout, m)
	}
	fmt.Fprintln(o.Env.Stdout, "Restored snapshot")
	return nil
}

// refusesSnapshot reports whether a server has examined a snapshot and refused it.
func refusesSnapshot(err error) bool {
	e, ok := errors.AsType[*api.Error](err)
	return ok && slices.Contains([]int{http.StatusBadRequest, http.StatusNotFound, http.StatusConflict, http.StatusInsufficientStorage}, e.Status)
}

// reportDryRun prints the effects, and returns the server's refusal of the snapshot. Any other error is a warning, because a dry run
// requires no permission, no leader and no particular version of the server.
func (o *snapshotRestore) reportDryRun(effects []string, refusal error) error {
	if refusal != nil && !refusesSnapshot(refusal) {
		effects, refusal = append(effects, "Warning: no server could check the snapshot, so the restore may still be refused: "+refusal.Error()), nil
	}
	if o.json {
		return errors.Join(refusal, command.PrintJSON(o.Env.Stdout, struct{ Effects []string }{effects}))
	}
	fmt.Fprintln(o.Env.Stdout, strings.Join(effects, "\n"))
	return refusal
}
