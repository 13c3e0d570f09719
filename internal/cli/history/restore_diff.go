// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package history

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/linediff"
)

// printKeys lists the first differences and the skipped keys.
func printKeys(out io.Writer, diff *api.KVDiff) {
	shown := lossesFirst(diff)
	for _, d := range shown {
		switch {
		case d.Current == nil:
			printable.Fprintf(out, "+ %s: %s\n", d.Key, preview(d.Restored))
		case d.Restored == nil:
			printable.Fprintf(out, "- %s: %s\n", d.Key, preview(d.Current))
		default:
			printable.Fprintf(out, "~ %s: %s -> %s\n", d.Key, preview(d.Current), preview(d.Restored))
			printLines(out, d.Current.Value, d.Restored.Value)
		}
	}
	if more := diff.Total() - len(shown); more > 0 {
		fmt.Fprintf(out, "... and %d more, which -dry-run -json lists\n", more)
	}
	printSkips(out, diff.Omitted)
}

func printDiff(out io.Writer, point api.KVRestorePoint, diff *api.KVDiff) {
	printKeys(out, diff)
	printable.Fprintf(out, "To return %s to %s: %s.\n", describeSelection(point.KVKeys), FormatTime(diff.At), describeCounts(diff))
	if mayLeaveFolder(point.KVKeys, lossesFirst(diff), diff.Total()) {
		printable.Fprintf(out, "Warning: the prefix does not end with a slash, so it also matches keys outside %q.\n", point.Key+"/")
	}
	if diff.Final {
		fmt.Fprintln(out, "Warning: this restore is too large for the history to undo. To keep a way back, first run holdfast snapshot save.")
	}
	if diff.WereLocked > 0 {
		fmt.Fprintf(out, "A session held %s at that time. Locks are not restored.\n", command.Count(diff.WereLocked, "affected key"))
	}
}

// mayLeaveFolder reports whether a restore may affect keys that its prefix would not match if it ended with a slash.
func mayLeaveFolder(keys api.KVKeys, shown []api.KVDifference, total int) bool {
	if !keys.Recurse || keys.Key == "" || strings.HasSuffix(keys.Key, "/") {
		return false
	}
	outside := func(d api.KVDifference) bool { return d.Key != keys.Key && !strings.HasPrefix(d.Key, keys.Key+"/") }
	return total > len(shown) || slices.ContainsFunc(shown, outside)
}

// lossesFirst returns the differences to show: those that overwrite or delete a key, and then those that create one.
func lossesFirst(diff *api.KVDiff) []api.KVDifference {
	var losses, creations []api.KVDifference
	for _, d := range slices.Concat(diff.Differences, diff.LaterLosses) {
		if d.Current != nil {
			losses = append(losses, d)
		} else {
			creations = append(creations, d)
		}
	}
	all := slices.Concat(losses, creations)
	return all[:min(len(all), shownDifferences)]
}

// shownLines limits the diff of one value.
const shownLines = 40

// printLines prints a unified diff of two texts, unless their previews show all of them.
func printLines(out io.Writer, from, to []byte) {
	if max(len(from), len(to)) <= previewBytes {
		return
	}
	for _, line := range linediff.Lines(from, to, shownLines) {
		fmt.Fprintln(out, "    "+printable.Text(line))
	}
}

var skipReasons = map[api.KVSkipReason]string{
	api.KVSkipWritten:   "it was written since",
	api.KVSkipSession:   "it belongs or belonged to a session",
	api.KVSkipUncertain: "its history is incomplete",
	api.KVSkipExcepted:  "it is excepted",
}

// printSkips lists the keys that stay as they are. omitted may be nil.
func printSkips(out io.Writer, omitted *api.KVOmitted) {
	if omitted == nil {
		return
	}
	shown := omitted.Skips[:min(len(omitted.Skips), shownDifferences)]
	for _, s := range shown {
		printable.Fprintf(out, "! %s: skipped, because %s\n", s.Key, cmp.Or(skipReasons[s.Reason], string(s.Reason)))
	}
	if more := omitted.Skipped - len(shown); more > 0 {
		fmt.Fprintf(out, "... and %s; -json lists those that the token may write\n", command.Count(more, "more skipped key"))
	}
}

func describeCounts(diff *api.KVDiff) string {
	text := fmt.Sprintf("%d to create, %d to change, %d to delete", diff.Created, diff.Changed, diff.Deleted)
	if o := diff.Omitted; o != nil && o.Skipped > 0 {
		text += fmt.Sprintf(", %d to skip", o.Skipped)
	}
	return text
}

// printResult reports what the server has done, and the keys that it has skipped beyond those of the diff.
func printResult(out io.Writer, diff *api.KVDiff, done *api.KVRestored, point api.KVRestorePoint) {
	text := "Success! Restored " + command.Count(done.Total(), "key")
	if done.Total() == 0 {
		text = "Restored no key"
	}
	if o := done.Omitted; o != nil && o.Skipped > 0 {
		printSkips(out, furtherSkips(cmp.Or(diff.Omitted, &api.KVOmitted{}), o))
		text += fmt.Sprintf(", and skipped %d", o.Skipped)
	}
	fmt.Fprintln(out, text+".")
	switch {
	case done.Total() == 0:
	case done.Final:
		fmt.Fprintln(out, undoAdvice(point, time.Time{}))
	case done.Change.IsZero():
		fmt.Fprintln(out, undoAdvice(point, done.UndoAt))
	default:
		fmt.Fprintln(out, "To undo this: "+done.Change.UndoCommand(point.Partition))
	}
}

func furtherSkips(earlier, later *api.KVOmitted) *api.KVOmitted {
	known := map[string]bool{}
	for _, s := range earlier.Skips {
		known[s.Key] = true
	}
	further := slices.DeleteFunc(slices.Clone(later.Skips), func(s api.KVSkip) bool { return known[s.Key] })
	return &api.KVOmitted{Skipped: later.Skipped - earlier.Skipped, Skips: further}
}
