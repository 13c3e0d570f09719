// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package history

import (
	"fmt"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
)

// restoreCommand returns the command that restores a point from the history, for the user to paste into a shell.
func restoreCommand(p api.KVRestorePoint) string {
	var flags []string
	if !p.Recurse {
		flags = append(flags, "-exact")
	}
	for _, prefix := range p.Except {
		flags = append(flags, "-except", shellWord(prefix))
	}
	for _, key := range p.ExceptKeys {
		flags = append(flags, "-except-key", shellWord(key))
	}
	flags = append(flags, "-at", FormatTime(p.At))
	return commandFor("restore", p.KVKeys, flags...)
}

// undoCommand returns the command that undoes a change, or a part of it.
func undoCommand(u api.KVUndo) string {
	line := u.Change.UndoCommand(u.Partition)
	switch {
	case u.Key == "":
		return line
	case u.Recurse:
		return line + " -prefix " + shellWord(u.Key)
	}
	return line + " -key " + shellWord(u.Key)
}

// purgeCommand returns the command that purges the history of keys.
func purgeCommand(keys api.KVKeys) string {
	if keys.Recurse {
		return commandFor("purge-history", keys, "-recurse")
	}
	return commandFor("purge-history", keys)
}

func commandFor(subcommand string, keys api.KVKeys, flags ...string) string {
	words := []string{"holdfast kv " + subcommand}
	if keys.Partition != "" {
		words = append(words, "-partition", shellWord(keys.Partition))
	}
	words = append(words, flags...)
	if strings.HasPrefix(keys.Key, "-") {
		words = append(words, "--")
	}
	return strings.Join(append(words, shellWord(keys.Key)), " ")
}

// shellWord quotes an argument. The result is printable, because escaping it once more would undo the quoting, and a shell
// would then run a part of a key's name.
func shellWord(s string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-"
	switch {
	case s != "" && strings.Trim(s, plain) == "":
		return s
	case printable.Line(s) == s:
		return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
	}
	var escaped strings.Builder
	for i := range len(s) {
		if strings.IndexByte(plain, s[i]) >= 0 {
			escaped.WriteByte(s[i])
		} else {
			fmt.Fprintf(&escaped, `\x%02x`, s[i])
		}
	}
	return "$'" + escaped.String() + "'"
}
