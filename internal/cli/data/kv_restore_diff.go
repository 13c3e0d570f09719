// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package data

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	linediff "github.com/rogpeppe/go-internal/diff"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
)

func printDiff(out io.Writer, point api.KVRestorePoint, diff *api.KVDiff) {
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
	printable.Fprintf(out, "To return %s to %s: %d to create, %d to change, %d to delete.\n",
		describeSelection(point.KVKeys), formatTime(diff.At), diff.Created, diff.Changed, diff.Deleted)
	if mayLeaveFolder(point.KVKeys, shown, diff.Total()) {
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

// shownLines and shownWidth limit the diff of one value.
const shownLines, shownWidth = 40, 200

// printLines prints a unified diff of two texts, unless their previews show all of them.
func printLines(out io.Writer, from, to []byte) {
	if max(len(from), len(to)) <= previewBytes || !utf8.Valid(from) || !utf8.Valid(to) || bytes.Equal(from, to) {
		return
	}
	if a, b := expandJSON(from), expandJSON(to); !bytes.Equal(a, b) {
		from, to = a, b
	}
	const headerLines = 3
	end := []byte("\n")
	unified := linediff.Diff("", slices.Concat(from, end), "", slices.Concat(to, end))
	lines := strings.Split(strings.TrimSuffix(string(unified), "\n"), "\n")[headerLines:]
	for _, line := range lines[:min(len(lines), shownLines)] {
		if len(line) > shownWidth {
			line = strings.ToValidUTF8(line[:shownWidth], "") + "..."
		}
		fmt.Fprintln(out, "    "+printable.Text(line))
	}
	if more := len(lines) - shownLines; more > 0 {
		fmt.Fprintf(out, "    ... and %s\n", command.Count(more, "more line"))
	}
}

// expandJSON gives each member of a JSON value on one line its own.
func expandJSON(value []byte) []byte {
	const maxBytes = 64 << 10 // the effort is the number of members times their depth
	var expanded bytes.Buffer
	if len(value) > maxBytes || bytes.ContainsRune(bytes.TrimSpace(value), '\n') || json.Indent(&expanded, value, "", "") != nil {
		return value
	}
	return expanded.Bytes()
}
