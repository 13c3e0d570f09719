// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package history

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
)

var kvUndoCommand = command.Command{
	Synopsis: "Take back one change of keys, and keep all other writes",
	Usage:    "[options] CHANGE",
	Help: `Shows what a change did to keys, asks, and atomically returns those keys to their state before it.
It skips and lists the keys of sessions, and those that were written since, unless they have the
change's value again. The undo is itself a change, and is safe to repeat.

holdfast kv history and holdfast events name the changes. An index is one command or transaction.
FIRST-LAST is all writes in that range that have the author of FIRST: its token, or else its address
and node, and its shell, script or Terraform apply. FIRST-LAST:all is those of any shell, script or
apply, and FIRST-LAST:deletions only those that deleted a key by name. If that is only a part of a
run of changes, the diff says so, with the command for all of it.

If the history lacks some earlier values, -from-snapshot or -from-backup supplies them, as they were
at the time of that backup.

It requires operator read permission, and write permission on the keys.

  $ holdfast kv undo 4711
  $ holdfast kv undo 4711-4750 -prefix config/
  $ holdfast kv undo 4711 -from-backup`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		var o kvUndo
		o.define(env, flags)
		flags.StringVar(&o.prefix, "prefix", "", "undo only the part of the change under this `prefix`")
		flags.StringVar(&o.key, "key", "", "undo only what the change did to this `key`")
		flags.StringVar(&o.at, "at", "", "`time` for -from-backup; by default that of the change, if the history has it")
		return command.WithArg("CHANGE", o.run)
	},
}

type kvUndo struct {
	restoreOptions
	prefix, key, at string
}

func (o *kvUndo) selection(text string) (api.KVUndo, error) {
	change, err := api.ParseChangeID(text)
	u := api.KVUndo{Change: change, KVKeys: api.KVKeys{Key: cmp.Or(o.key, o.prefix), Recurse: o.key == "", Partition: o.Partition}}
	scheduled := o.backup.scheduled || o.backup.destination.Given()
	switch {
	case err != nil:
		return u, command.Usage("%v; holdfast kv history lists the changes", err)
	case o.key != "" && o.prefix != "":
		return u, command.Usage("-key and -prefix are mutually exclusive")
	case o.backup.file != "" && scheduled:
		return u, command.Usage("-from-snapshot cannot be combined with -from or -from-backup")
	case o.at != "" && !scheduled:
		return u, command.Usage("-at only selects a backup for -from-backup: to return keys to a time, use holdfast kv restore")
	case o.backup.selected() && change.Last > change.First && u.Key == "":
		return u, command.Usage("a range with a backup requires -prefix or -key, because only the history knows which token wrote a key")
	}
	return u, nil
}

func (o *kvUndo) run(ctx context.Context, text string) error {
	u, err := o.selection(text)
	if err != nil {
		return err
	}
	return o.Call(ctx, func(_ context.Context, c *api.Client) error {
		var source restoreSource = undoSource{u}
		if o.backup.selected() {
			source = &backupUndo{undo: u, options: o}
		}
		diff, err := source.diff(ctx, c, o.json)
		if err != nil {
			return err
		}
		printUndo(o.diffOutput(), u, &diff)
		if err := o.finish(ctx, c, source, &diff, api.KVRestorePoint{KVKeys: u.KVKeys}); err != nil {
			return err
		}
		return checkMatch(u, &diff)
	})
}

// checkMatch fails if an undo has not found any of the keys that it was meant for.
func checkMatch(u api.KVUndo, diff *api.KVDiff) error {
	switch o := diff.Omitted; {
	case diff.Total()+o.Unchanged == 0 && diff.At.IsZero() && u.Change.Last > u.Change.First:
		return command.Refuse("the history lacks the first change of the range, so its token is unknown",
			"Start the range at a change that holdfast kv history -wide lists, and use -from-backup for the earlier ones.")
	case diff.Total()+o.Unchanged > 0, o.Skipped > 0 && o.Unrecorded == 0:
		return nil
	case o.Unrecorded > 0:
		return command.Refuse("the earlier values are missing", "Use -from-backup or -from-snapshot with a backup that has them.")
	}
	return command.Refuse(fmt.Sprintf("change %v did not affect %s", u.Change, describeSelection(u.KVKeys)), "Check the name with holdfast kv history.")
}

func printUndo(out io.Writer, u api.KVUndo, diff *api.KVDiff) {
	printKeys(out, diff)
	o := diff.Omitted
	for _, keys := range o.UnrecordedKeys[:min(len(o.UnrecordedKeys), shownDifferences)] {
		printable.Fprintf(out, "? %s: the earlier state is unknown\n", describeSelection(keys))
	}
	fmt.Fprintf(out, "To undo change %v: %s.\n", u.Change, describeCounts(diff))
	if o.Unchanged > 0 {
		fmt.Fprintf(out, "Already as before the change: %s.\n", command.Count(o.Unchanged, "key"))
	}
	if o.Unrecorded > 0 {
		fmt.Fprintf(out, "Warning: the undo may be incomplete, because the history has %s. -from-backup takes such keys from a backup.\n", command.Count(o.Unrecorded, "gap"))
	}
	for _, warning := range runWarnings(diff.Run) {
		fmt.Fprintln(out, warning)
	}
	if diff.Final {
		fmt.Fprintln(out, "Warning: this undo is too large for the history to undo. To keep a way back, first run holdfast snapshot save.")
	}
}

// An undoSource is the cluster's history of one change.
type undoSource struct{ undo api.KVUndo }

func (s undoSource) diff(ctx context.Context, c *api.Client, all bool) (api.KVDiff, error) {
	return readDiff(ctx, all, func(ctx context.Context, page api.Page) (api.KVDiff, error) { return c.DiffUndo(ctx, s.undo, page) })
}

func (undoSource) warnings(context.Context, *api.Client) []string { return nil }

func (s undoSource) restore(ctx context.Context, c *api.Client, _ *api.KVDiff) (api.KVRestored, error) {
	ctx, cancel := context.WithTimeout(ctx, restoreTimeout)
	defer cancel()
	done, err := c.Undo(ctx, s.undo)
	return done, explainUnknown(err)
}
