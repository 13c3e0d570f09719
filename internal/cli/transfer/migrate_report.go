// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package transfer

import (
	"fmt"
	"io"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/migrate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
)

// maxListed is how many items of one list are printed as text.
const maxListed = 50

const dryRunText = "This was a dry run: nothing was written."

// printableProgress is Env.Progress for lines that contain the names of keys and objects.
func printableProgress(env *command.Env) func(string, ...any) {
	progress := env.Progress()
	return func(format string, args ...any) { progress("%s", printable.Line(fmt.Sprintf(format, args...))) }
}

// printFindings prints the counts and lists of a report. succeeded means that all of its writes were made.
func printFindings(out io.Writer, r *migrate.Report, succeeded bool) error {
	printable.Fprintf(out, "From %s to %s\n\n", r.Source, r.Target)
	t := command.NewTable(out)
	t.Row("Kind", "Total", "Create", "Update", "Delete", "Only in target")
	for _, c := range r.Counts {
		t.Row(string(c.Kind), strconv.Itoa(c.Total), strconv.Itoa(c.Create), strconv.Itoa(c.Update), strconv.Itoa(c.Delete), strconv.Itoa(c.Keep))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	printRemarks(out, r, succeeded)
	return nil
}

func printReport(out io.Writer, r *migrate.Report) error {
	if err := printFindings(out, r, r.Complete); err != nil {
		return err
	}
	switch notCopied, onlyInTarget := r.Differences(); {
	case r.DryRun:
		fmt.Fprintln(out, "\n"+dryRunText)
	case r.Complete && !r.Equal:
		fmt.Fprintf(out, "\nThe migration is complete, and the final comparison took %.1f s. The clusters differ: %d not copied, %d only in the target.\n", r.CutoverSeconds, notCopied, onlyInTarget)
	case r.Complete:
		fmt.Fprintf(out, "\nThe migration is complete: the final comparison found no difference, and took %.1f s.\n", r.CutoverSeconds)
	}
	return nil
}

// printRemarks prints what a report lists besides its counts.
func printRemarks(out io.Writer, r *migrate.Report, succeeded bool) {
	item := func(i migrate.Item) string { return fmt.Sprintf("%s %.100q: %s", i.Kind, i.Name, i.Reason) }
	text := func(s string) string { return s }
	if len(r.Deleted) > 0 { // unlike the other lists, it is never shortened
		title := "To be deleted from the target"
		if succeeded {
			title = "Deleted from the target"
		} else if r.Started {
			title = "Deleted from the target, unless the error prevented it"
		}
		fmt.Fprintf(out, "\n%s:\n", title)
		for _, i := range r.Deleted {
			fmt.Fprintf(out, "  %s\n", printable.Line(fmt.Sprintf("%s %q: %s", i.Kind, i.Name, i.Reason)))
		}
	}
	printList(out, "Kept in the target", r.Kept, item)
	printList(out, "Wider access in the target", r.WiderAccess, func(w migrate.Widening) string { return fmt.Sprintf("%s: %s. %s", w.Cause, w.Effect, w.Fix) })
	printList(out, "Cannot be copied", r.Unsupported, item)
	printList(out, "Conflicts with the target", r.Conflicts, item)
	printList(out, "Also copied", r.Moved, text)
	printList(out, "Not copied", r.NotCopied, text)
	printList(out, "Locks", r.Locks, func(l migrate.Lock) string {
		effect := "copied without the lock"
		if !l.Copied {
			effect = "not copied, because it is deleted with its session"
		}
		return fmt.Sprintf("%q is held by session %s %q on node %s: %s", l.Key, l.Session, l.SessionName, l.Node, effect)
	})
	printList(out, "Warnings", r.Warnings, text)
}

func printList[T any](out io.Writer, title string, all []T, line func(T) string) {
	if len(all) == 0 {
		return
	}
	fmt.Fprintf(out, "\n%s:\n", title)
	for _, one := range all[:min(len(all), maxListed)] {
		fmt.Fprintf(out, "  %s\n", printable.Line(line(one)))
	}
	if len(all) > maxListed {
		fmt.Fprintf(out, "  and %d more, which -json lists\n", len(all)-maxListed)
	}
}
