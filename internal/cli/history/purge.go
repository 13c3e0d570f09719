// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package history

import (
	"context"
	"flag"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

var kvPurgeHistoryCommand = command.Command{
	Synopsis: "Erase the earlier values of keys",
	Usage:    "[options] KEY",
	Help: `Removes a key's changes and earlier values from the history, and leaves its current value. The key
can then not be restored to an earlier time. Backups, and the servers' logs and raft snapshots until
they are replaced, still have the values, so also revoke a leaked secret.

It prints how many changes it has removed. If there are none, it succeeds, unless KEY looks like a
misspelling of keys that have a history, such as a folder without -recurse.

It requires operator write permission, and write permission on the keys.

  $ holdfast kv purge-history app/password
  $ holdfast kv purge-history -recurse app/secrets/`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		t.DefinePartition(flags)
		recurse := flags.Bool("recurse", false, "purge every key with the prefix KEY")
		approval := command.NewApproval(env, flags, command.RefuseUnattended)
		return command.WithArg("KEY", func(ctx context.Context, key string) error {
			keys := api.KVKeys{Key: key, Recurse: *recurse, Partition: t.Partition}
			return t.Perform(ctx, approval, func(_ context.Context, c *api.Client) (command.Change, error) {
				return command.Change{
					Question: command.Question{
						Effects: []string{
							"This erases who changed " + describeSelection(keys) + ", and all earlier values. It cannot be undone.",
							"Backups and the servers' disks may still have the values, so also revoke a leaked secret.",
						},
						Text: "Purge this history?",
					},
					Apply: func(ctx context.Context) error {
						purged, err := c.PurgeKVHistoryWithOutcome(ctx, keys)
						if err != nil {
							return err
						}
						return reportPurge(env, keys, purged)
					},
				}, nil
			})
		})
	},
}

// reportPurge prints an outcome. A purge without an effect succeeds, so that it can be repeated, unless it was meant for other keys.
func reportPurge(env *command.Env, keys api.KVKeys, purged api.KVPurged) error {
	if other := purged.Untouched; other != nil {
		other.Partition = keys.Partition // as the user has named it
		remains := "the history of " + describeSelection(*other) + " remains"
		advice := "To purge that: " + purgeCommand(*other)
		if purged.Changes == 0 {
			return &problem.Cause{What: "nothing was purged", Why: "the name matches no change, and " + remains, Next: advice}
		}
		fmt.Fprintf(env.Stderr, "Warning: %s. %s\n", remains, advice)
	}
	if purged.Changes == 0 {
		printable.Fprintf(env.Stdout, "The history had no change of %s to purge\n", describeSelection(keys))
	} else {
		printable.Fprintf(env.Stdout, "Success! Purged the history of %s (%s)\n", describeSelection(keys), command.Count(purged.Changes, "change"))
	}
	return nil
}
