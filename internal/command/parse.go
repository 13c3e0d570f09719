// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"strconv"
	"strings"
)

// call is what a command line asks for.
type call struct {
	// name is that of the command: the first word where no command begins with it, "" where
	// there is no word.
	name string
	args []string // what follows the name
	// help is asked for by an option anywhere before "--", version by one before the name.
	help, version bool
	early         bool // there are other options before the name
}

// parse finds the command in a command line: of names that others begin with, the longest.
func parse(args []string, all Set) call {
	var c call
	for i, arg := range args {
		switch {
		case arg == "--":
			return c
		case arg == "-h", arg == "-help", arg == "--help":
			c.help = true
		case c.name != "" || arg == "":
		case arg == "-v", arg == "-version", arg == "--version":
			c.version = true
		case arg[0] == '-':
			c.early = true
		case strings.Contains(arg, " "):
			c.name = strconv.Quote(arg) // one word that may read like two, and is no command
		default:
			n := nameLength(args[i:], all)
			c.name, c.args = strings.Join(args[i:i+n], " "), args[i+n:]
			if all[c.name].Verbatim > 0 {
				return c // -help may be another command's; package flag knows its own
			}
		}
	}
	return c
}

// nameLength is how many of the words are the name of a command, at least one.
func nameLength(words []string, all Set) int {
	n := 1
	for ; n < len(words) && !strings.Contains(words[n], " "); n++ { // a word with a space is always an argument
		if _, ok := all[strings.Join(words[:n+1], " ")]; !ok {
			break
		}
	}
	return n
}
