// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"strconv"
	"strings"
)

// call is a parsed command line.
type call struct {
	// name is the command's full name. It is the first word if no command matches, and empty if the line has no words.
	name string
	args []string // the words after the name
	// help is set by a help option anywhere before "--", and version by a version option before the name.
	help, version   bool
	flagsBeforeName bool // other options precede the name
}

// parse finds the command in a command line. The longest matching name wins.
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
			c.flagsBeforeName = true
		case strings.Contains(arg, " "):
			c.name = strconv.Quote(arg) // quoted, so that a word with a space cannot match a two-word command
		default:
			n := nameLength(args[i:], all)
			c.name, c.args = strings.Join(args[i:i+n], " "), args[i+n:]
			if all[c.name].Verbatim > 0 {
				return c // a later -help may belong to the child command; package flag handles this command's
			}
		}
	}
	return c
}

// nameLength returns how many leading words form the name of a command. The result is at least 1.
func nameLength(words []string, all Set) int {
	n := 1
	for ; n < len(words) && !strings.Contains(words[n], " "); n++ { // a word with a space is always an argument
		if _, ok := all[strings.Join(words[:n+1], " ")]; !ok {
			break
		}
	}
	return n
}
