// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package command is the framework of the command line: parsing, help, completion, the flags that select a node,
// tables and error reporting. The packages next to it each define a Set of commands and import none of the others.
package command

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

// Command is one command, or a group of subcommands if Define is nil.
type Command struct {
	Synopsis string
	// Usage is the syntax after the command's name, such as "[options] KEY".
	Usage string
	// Help is the text below the usage line, including examples.
	Help string
	// BuildHelp takes the place of Help for a text that is not a constant, so that only a request for help computes it.
	BuildHelp func() string
	// Literal is the 1-based position of an argument that is a value and may look like an option, or 0 if the command
	// has no such argument.
	Literal int
	// Verbatim is the 1-based position from which all arguments are passed through unparsed, because they form another
	// command line. Zero disables this.
	Verbatim int
	// Define declares the flags and returns the action that runs after they are parsed.
	Define func(env *Env, flags *flag.FlagSet) Action

	// unavailable is reported instead of parsing the flags.
	unavailable error
}

// An Action runs a command with its positional arguments.
type Action = func(ctx context.Context, args []string) error

// Set maps full names, such as "kv get", to commands. Every prefix of a name needs its own entry.
type Set map[string]Command

// NewSet merges groups of commands and adds the built-in ones.
func NewSet(groups ...Set) Set {
	builtIn := Set{"completion": completionCommand(), "manual": manualCommand(), "version": versionCommand}
	size := len(builtIn)
	for _, group := range groups {
		size += len(group)
	}
	all := make(Set, size)
	maps.Copy(all, builtIn)
	for _, group := range groups {
		maps.Copy(all, group)
	}
	return all
}

// Run runs one command line and returns its exit code.
func (s Set) Run(ctx context.Context, args []string, env Env) int {
	env.commands = s
	if env.Profile.Has(profile.ConsulVariables) {
		env.useConsulVariables()
	}
	out := &output{Writer: env.Stdout}
	env.Stdout = out
	return out.exitCode(env.Stderr, env.run(ctx, args))
}

func (env *Env) run(ctx context.Context, args []string) int {
	all := env.commands
	if len(args) > 0 && args[0] == "help" { // as with git and go
		args = append(slices.Clone(args[1:]), "-help")
	}
	asked := parse(args, all)
	c, known := all[asked.name]
	switch {
	case asked.version && env.Profile.Has(profile.ConsulVersion):
		return env.report("version", printConsulVersion(env, false))
	case asked.version:
		fmt.Fprintln(env.Stdout, versionLine(env.Version))
		return ExitOK
	case asked.help && asked.name == "":
		fmt.Fprintln(env.Stdout, overview(env, all))
		return ExitOK
	case !known:
		if asked.name != "" {
			fmt.Fprintln(env.Stderr, unknownCommandMessage(env.program(), asked.name, "", all))
		}
		fmt.Fprintln(env.Stderr, overview(env, all))
		if env.Profile.Has(profile.ConsulExitCodes) {
			return exitUnknownCommand
		}
		return exitUsage
	case asked.help:
		fmt.Fprintln(env.Stdout, helpOf(env, asked.name, all))
		return ExitOK
	case c.unavailable != nil:
		return env.report(asked.name, c.unavailable)
	case asked.flagsBeforeName:
		fmt.Fprintf(env.Stderr, "Invalid flags before the subcommand. If these flags are for\nthe subcommand, please put them after the subcommand.\n\n%s\n",
			helpOf(env, asked.name, all))
		return ExitFailed
	case c.Define == nil:
		if len(asked.args) > 0 {
			fmt.Fprintln(env.Stderr, unknownCommandMessage(env.program(), asked.args[0], asked.name, all))
		}
		fmt.Fprintln(env.Stderr, helpOf(env, asked.name, all))
		return ExitFailed
	}
	code := env.report(asked.name, c.run(ctx, env, asked))
	if env.FlushLogs != nil {
		env.FlushLogs()
	}
	return code
}

// run parses the command's flags and runs it.
func (c Command) run(ctx context.Context, env *Env, asked call) error {
	flags := flag.NewFlagSet(asked.name, flag.ContinueOnError)
	flags.SetOutput(io.Discard) // the caller reports errors, and help is printed only on request
	run := c.Define(env, flags)
	consulFlags(env, flags)
	args, doubtful, err := c.arguments(flags, asked.args)
	if errors.Is(err, flag.ErrHelp) { // --h, which only the flag package recognizes
		fmt.Fprintln(env.Stdout, helpOf(env, asked.name, env.commands))
		return nil
	}
	if err != nil {
		return err
	}
	location := env.location // the help of another command would replace it
	if err := location.check(); err != nil {
		return err
	}
	err = cmp.Or(run(ctx, args), location.close())
	switch {
	case doubtful != "" && isUsage(err):
		err = fmt.Errorf("%w; %s was used as the value, because no other value was given", err, doubtful)
	case doubtful != "" && err == nil:
		fmt.Fprintf(env.Stderr, "Note: %s was used as the value, because no other value was given.\n", doubtful)
	}
	return err
}

// Strings is a flag that may be given several times.
type Strings []string

func (w *Strings) String() string     { return strings.Join(*w, ",") }
func (w *Strings) Set(v string) error { *w = append(*w, v); return nil }

// NoArgs refuses arguments where a command takes none.
func NoArgs(args []string) error {
	if len(args) > 0 {
		return Usage("unexpected argument %q: this command takes no arguments", args[0])
	}
	return nil
}

// WithoutArgs returns the action of a command that takes no arguments.
func WithoutArgs(run func(context.Context) error) Action {
	return func(ctx context.Context, args []string) error {
		if err := NoArgs(args); err != nil {
			return err
		}
		return run(ctx)
	}
}

// WithArg returns the action of a command that takes exactly one argument. name is the argument's name in the usage.
func WithArg(name string, run func(ctx context.Context, arg string) error) Action {
	return func(ctx context.Context, args []string) error {
		if len(args) != 1 {
			return Usage("expected one %s, got %d", name, len(args))
		}
		return run(ctx, args[0])
	}
}
