// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"context"
	"embed"
	"flag"
	"fmt"
	"strings"
)

// completions holds the shell completion scripts. They query the binary for candidates, so one script works with every
// version.
//
//go:embed completion
var completions embed.FS

func completionCommand() Command {
	return Command{
		Synopsis: "Print a shell completion script",
		Usage:    "bash | zsh | fish",
		Help: `Prints the shell completion script for commands and options. Packages install it.

  $ source <(holdfast completion bash)                                    (this shell)
  $ holdfast completion bash > ~/.local/share/bash-completion/completions/holdfast
  $ holdfast completion zsh > "${fpath[1]}/_holdfast"
  $ holdfast completion fish > ~/.config/fish/completions/holdfast.fish`,
		Define: func(env *Env, flags *flag.FlagSet) Action {
			words := flags.Bool("words", false, "used by the scripts: print the completions of the last argument, given the preceding ones")
			return func(_ context.Context, args []string) error {
				if *words {
					for _, c := range candidates(env, args, env.commands) {
						fmt.Fprintf(env.Stdout, "%s\t%s\n", c.word, c.about)
					}
					return nil
				}
				if len(args) != 1 {
					return Usage("expected one shell name: bash, zsh or fish")
				}
				script, err := completions.ReadFile("completion/holdfast." + args[0])
				if err != nil {
					return Usage("%q: the supported shells are bash, zsh and fish", args[0])
				}
				_, err = env.Stdout.Write(script)
				return err
			}
		},
	}
}

// candidate is a possible completion with a short description.
type candidate struct{ word, about string }

// candidates returns the commands or options that complete the last word. It returns nothing for an option's value or
// an argument, which is usually a file name.
func candidates(env *Env, words []string, all Set) []candidate {
	if len(words) == 0 {
		words = []string{""}
	}
	before, last := words[:len(words)-1], words[len(words)-1]
	asked := parse(before, all)
	c, known := all[asked.name]
	var found []candidate
	add := func(word, about string) {
		if strings.HasPrefix(word, last) {
			about, _, _ = strings.Cut(about, "\n")
			found = append(found, candidate{word, about})
		}
	}
	switch {
	case strings.HasPrefix(last, "-") && known && c.Define != nil:
		dash := "-"
		if strings.HasPrefix(last, "--") {
			dash = "--"
		}
		c.flags(env, asked.name).VisitAll(func(f *flag.Flag) {
			_, about := flag.UnquoteUsage(f)
			add(dash+f.Name, about)
		})
		add(dash+"help", "show help for the command")
	case strings.HasPrefix(last, "-") && asked.name == "":
		add("--help", "list the commands")
		add("--version", "print the version")
	case len(asked.args) == 0:
		for _, name := range subcommands(asked.name, all) {
			add(lastWord(name), all[name].Synopsis)
		}
	}
	return found
}
