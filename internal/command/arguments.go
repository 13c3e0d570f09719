// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"errors"
	"flag"
	"fmt"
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
			return nil, "", suggested(flags, err)
		}
		rest := flags.Args()
		ended := len(args) - len(rest)
		if len(rest) == 0 || len(all)+1 == c.Verbatim || ended > 0 && args[ended-1] == "--" {
			return append(all, rest...), "", nil
		}
		all, args = append(all, rest[0]), rest[1:]
	}
}

// arguments parses a command line whose options stand before, between and behind its arguments; what follows "--" are
// arguments. The one of number literal, from 1 on, may begin with a dash: a value may be -5. It may even read like an
// option of the command, where nothing else can be the value; doubtful is that option.
func arguments(flags *flag.FlagSet, args []string, literal int) (all []string, doubtful string, err error) {
	for {
		if err := flags.Parse(args); err != nil {
			return nil, "", suggested(flags, err)
		}
		rest := flags.Args()
		if ended := len(args) - len(rest); len(rest) == 0 || ended > 0 && args[ended-1] == "--" {
			return append(all, rest...), doubtful, nil
		}
		args = rest
		for len(args) > 0 {
			value := len(all)+1 == literal && (args[0] != "--" || len(args) == 1)
			option := isOption(flags, args[0])
			if !value && len(args[0]) > 1 && args[0][0] == '-' || option && more(flags, args) {
				break // options again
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

// isOption tells whether a word reads like an option that the command has.
func isOption(flags *flag.FlagSet, word string) bool {
	name, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(word, "-"), "-"), "=")
	return strings.HasPrefix(word, "-") && flags.Lookup(name) != nil
}

// more tells whether there are arguments among options.
func more(flags *flag.FlagSet, words []string) bool {
	for i := 0; i < len(words); i++ {
		switch word := words[i]; {
		case word == "--":
			return i+1 < len(words)
		case !strings.HasPrefix(word, "-") || word == "-":
			return true
		case isOption(flags, word) && !strings.Contains(word, "="):
			own, _ := flags.Lookup(strings.TrimLeft(word, "-")).Value.(interface{ IsBoolFlag() bool })
			if own == nil || !own.IsBoolFlag() {
				i++ // its value
			}
		}
	}
	return false
}

// suggested is an error of package flag, with the option that may have been meant.
func suggested(flags *flag.FlagSet, err error) error {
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

// unknown says what may have been meant by a command that is not there.
func unknown(name, above string, all Set) string {
	if strings.HasPrefix(name, "-") {
		return fmt.Sprintf("Error: `holdfast %s` has no option %s: options must follow the subcommand\n", above, name)
	}
	text := fmt.Sprintf("Error: unknown command `%s`", strings.TrimSpace("holdfast "+above)+" "+name)
	var words []string
	for _, n := range below(above, all) {
		words = append(words, lastWord(n))
	}
	if meant := nearest.Of(name, words); meant != "" {
		text += fmt.Sprintf(": did you mean `%s %s`?", strings.TrimSpace("holdfast "+above), meant)
	}
	return text + "\n"
}
