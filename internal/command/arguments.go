// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"errors"
	"flag"
	"fmt"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/nearest"
)

// arguments parses what follows the command's name.
func (c Command) arguments(flags *flag.FlagSet, args []string) (all []string, doubtful string, err error) {
	if c.Verbatim == 0 {
		return arguments(flags, args, c.Literal)
	}
	for {
		if err := flags.Parse(args); err != nil {
			return nil, "", flagError(flags, err)
		}
		rest := flags.Args()
		ended := len(args) - len(rest)
		if len(rest) == 0 || len(all)+1 == c.Verbatim || ended > 0 && args[ended-1] == "--" {
			return append(all, rest...), "", nil
		}
		all, args = append(all, rest[0]), rest[1:]
	}
}

// arguments parses a command line whose options may appear before, between and after its positional arguments.
// Everything after "--" is positional.
//
// literal is the 1-based position of an argument that may start with a dash, such as the value -5. That argument may
// even match one of the command's options if no other word could be the value. In that case it is also returned as
// doubtful.
func arguments(flags *flag.FlagSet, args []string, literal int) (all []string, doubtful string, err error) {
	for {
		if err := flags.Parse(args); err != nil {
			return nil, "", flagError(flags, err)
		}
		rest := flags.Args()
		if ended := len(args) - len(rest); len(rest) == 0 || ended > 0 && args[ended-1] == "--" {
			return append(all, rest...), doubtful, nil
		}
		args = rest
		for len(args) > 0 {
			value := len(all)+1 == literal && (args[0] != "--" || len(args) == 1)
			option := isOption(flags, args[0])
			if !value && len(args[0]) > 1 && args[0][0] == '-' || option && hasPositional(flags, args) {
				break // resume parsing options
			}
			if option {
				doubtful = args[0]
			}
			all, args = append(all, args[0]), args[1:]
		}
		if len(args) == 0 {
			return all, doubtful, nil
		}
	}
}

// isOption reports whether word matches one of the command's options.
func isOption(flags *flag.FlagSet, word string) bool {
	name, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(word, "-"), "-"), "=")
	return strings.HasPrefix(word, "-") && flags.Lookup(name) != nil
}

// hasPositional reports whether words contains a positional argument in addition to options and their values.
func hasPositional(flags *flag.FlagSet, words []string) bool {
	for i := 0; i < len(words); i++ {
		switch word := words[i]; {
		case word == "--":
			return i+1 < len(words)
		case !strings.HasPrefix(word, "-") || word == "-":
			return true
		case isOption(flags, word) && !strings.Contains(word, "="):
			own, _ := flags.Lookup(strings.TrimLeft(word, "-")).Value.(interface{ IsBoolFlag() bool })
			if own == nil || !own.IsBoolFlag() {
				i++ // skip the option's value
			}
		}
	}
	return false
}

// flagError converts an error of package flag to a usage error. For an unknown option, it suggests the closest match.
func flagError(flags *flag.FlagSet, err error) error {
	if errors.Is(err, flag.ErrHelp) {
		return err
	}
	_, name, unknown := strings.Cut(err.Error(), "flag provided but not defined: -")
	if !unknown {
		return Usage("%w", err)
	}
	var known []string
	flags.VisitAll(func(f *flag.Flag) { known = append(known, f.Name) })
	if meant := nearest.Of(name, known); meant != "" {
		return Usage("%w: did you mean -%s?", err, meant)
	}
	return Usage("%w", err)
}

// unknownCommandMessage returns the error message for an unknown subcommand, with the closest match as a suggestion. The
// parameter above is the name of the parent command.
func unknownCommandMessage(program, name, above string, all Set) string {
	if strings.HasPrefix(name, "-") {
		return fmt.Sprintf("Error: `%s %s` has no option %s: options must follow the subcommand\n", program, above, name)
	}
	prefix := strings.TrimSpace(program+" "+above) + " "
	if prefix == "consul " { // the entry script of Consul's image takes "consul WORD" in this output as proof that the command exists
		prefix = ""
	}
	text := fmt.Sprintf("Error: unknown command `%s%s`", prefix, name)
	var words []string
	for _, n := range subcommands(above, all) {
		words = append(words, lastWord(n))
	}
	if meant := nearest.Of(name, words); meant != "" {
		text += fmt.Sprintf(": did you mean `%s%s`?", prefix, meant)
	}
	return text + "\n"
}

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
