// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// overview returns the top-level help.
func overview(env *Env, all Set) string {
	return "Usage: " + env.program() + " [--version] [--help] <command> [<args>]\n\nAvailable commands are:" + list(subcommands("", all), all) + "\n"
}

// helpOf returns the help of a command, followed by the list of its subcommands.
func helpOf(env *Env, name string, all Set) string {
	text := all[name].describe(env, name)
	if names := subcommands(name, all); len(names) > 0 {
		text += "\n\nSubcommands:" + list(names, all)
	}
	return env.hintWithVariables(text)
}

// HelpText returns the text below the usage line.
func (c Command) HelpText() string {
	if c.BuildHelp != nil {
		return strings.TrimSpace(c.BuildHelp())
	}
	return strings.TrimSpace(c.Help)
}

// describe returns the command's usage, help text and options, without its subcommands.
func (c Command) describe(env *Env, name string) string {
	if c.Define == nil {
		return fmt.Sprintf("Usage: %s %s <subcommand> [options]\n\n%s", env.program(), name, c.HelpText())
	}
	text := fmt.Sprintf("%s\n\n%s\n", strings.TrimRight("Usage: "+env.program()+" "+name+" "+c.Usage, " "), c.HelpText())
	var options strings.Builder
	flags := c.flags(env, name)
	flags.SetOutput(&options)
	flags.PrintDefaults()
	if options.Len() > 0 {
		text += "\nOptions:\n\n" + options.String()
	}
	return strings.TrimRight(text, "\n")
}

// flags returns the command's flags, except those without a usage text. c.Define must not be nil.
func (c Command) flags(env *Env, name string) *flag.FlagSet {
	flags := flag.NewFlagSet(name, flag.ContinueOnError)
	c.Define(env, flags)
	consulFlags(env, flags)
	listed := flag.NewFlagSet(name, flag.ContinueOnError)
	flags.VisitAll(func(f *flag.Flag) {
		if f.Usage != "" {
			listed.Var(f.Value, f.Name, f.Usage)
		}
	})
	return listed
}

// subcommands returns the sorted full names of the direct subcommands of name.
func subcommands(name string, all Set) []string {
	prefix := ""
	if name != "" {
		prefix = name + " "
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(n string) bool {
		rest, ok := strings.CutPrefix(n, prefix)
		return !ok || strings.Contains(rest, " ")
	})
}

// list formats one line per command, with its last word and its synopsis.
func list(names []string, all Set) string {
	width := 0
	for _, n := range names {
		width = max(width, len(lastWord(n)))
	}
	var b strings.Builder
	for _, n := range names {
		fmt.Fprintf(&b, "\n    %-*s    %s", width, lastWord(n), all[n].Synopsis)
	}
	return b.String()
}

func lastWord(name string) string { return name[strings.LastIndexByte(name, ' ')+1:] }
