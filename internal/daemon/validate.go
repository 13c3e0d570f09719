// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

var validateCommand = command.Command{
	Synopsis: "Check an engine's configuration, key by key",
	Usage:    "[options] FILE|DIRECTORY...",
	Help: `Reads a configuration as the engine does, and lists every key as obeyed, ignored or refused, with
the reason. It also checks certificates, services, checks and watches. It starts nothing and changes
no file. The flags of holdfast engine are accepted, so add those of your service unit.

A key is listed as unchecked if another error, such as one in the same block, prevents its check.
Correct that error and run the command again. A syntax error stops all checks.

It then prints all the changes that the configuration needs, as a file to add to it. What only you
can do, such as correcting a value, is in comments that start with TO DO. -changes prints only that file.

The exit code is 1 if a key is refused or the engine would not start. The command is stricter than
holdfast engine. It also refuses an invalid service, check or watch, which the engine skips, and a
security key that cannot be enforced, which the engine tolerates if it listens on loopback only.
It also refuses malformed values that the engine accepts, such as an address with a space.

  $ holdfast validate /etc/holdfast/engine.hcl
  $ holdfast validate -consul -json /etc/consul.d
  $ holdfast validate -consul -changes /etc/consul.d > /etc/consul.d/zz-holdfast.hcl`,
	Define: func(env *command.Env, flags *flag.FlagSet) func(context.Context, []string) error {
		l := newLoader(env, flags, engineconfig.HoldfastDefaults)
		flags.VisitAll(func(f *flag.Flag) { f.Usage = "" }) // the help of holdfast engine documents these flags
		asConsul := flags.Bool("consul", env.Profile.Has(profile.AgentIsEngine), "use the defaults of consul agent")
		asJSON := flags.Bool("json", false, "print JSON")
		onlyChanges := flags.Bool("changes", false, "print only the changes that the configuration needs, as HCL")
		quiet := flags.Bool("quiet", false, "print nothing if the configuration is valid")
		return func(_ context.Context, paths []string) error {
			if *asConsul {
				l.useConsulDefaults()
			}
			if l.dev {
				l.devDir = filepath.Join(os.TempDir(), "holdfast-dev")
			}
			for _, path := range paths {
				if info, err := os.Stat(path); err == nil && info.IsDir() {
					l.input.Dirs = append(l.input.Dirs, path)
				} else {
					l.input.Files = append(l.input.Files, path)
				}
			}
			report := l.source().Validate(l.check)
			report.Changes = l.changes()
			if env.Profile.Has(profile.UnknownKeysInvalid) {
				report.RefuseUnknown()
			}
			var err error
			switch {
			case *quiet && report.Valid:
			case *asJSON:
				err = command.PrintJSON(env.Stdout, report)
			case *onlyChanges:
				printChanges(env, report.Changes)
			case report.Valid && env.Profile.Has(profile.ConsulOutput):
				err = printReport(&command.Env{Stdout: env.Stderr, Stderr: env.Stderr}, &report)
				fmt.Fprintln(env.Stdout, "Configuration is valid!")
			default:
				err = printReport(env, &report)
			}
			if err == nil && !report.Valid {
				return command.ExitCode(command.ExitFailed)
			}
			return err
		}
	},
}

func printReport(env *command.Env, r *engineconfig.Report) error {
	count := map[engineconfig.Verdict]int{}
	table := command.NewTable(env.Stdout)
	table.Row("Key", "Verdict", "Source", "Reason")
	var refusals []string
	for _, k := range r.Keys {
		count[k.Verdict]++
		source, reason := filepath.Base(k.Source), k.Reason
		if k.Line > 0 {
			source += ":" + strconv.Itoa(k.Line)
		}
		if k.Next != "" {
			reason += ". " + k.Next
		}
		if k.Verdict == engineconfig.Refused {
			if !strings.Contains(reason, k.Name) {
				reason = k.Name + ": " + reason
			}
			if !slices.Contains(refusals, reason) {
				refusals = append(refusals, reason)
			}
			reason = "see below"
		}
		table.Row(k.Name, string(k.Verdict), source, reason)
	}
	if len(r.Keys) > 0 {
		if err := table.Flush(); err != nil {
			return err
		}
		fmt.Fprintln(env.Stdout)
	}
	for _, warning := range r.Warnings {
		printable.Fprintf(env.Stdout, "Warning: %s\n", warning)
	}
	for _, refusal := range refusals {
		printable.Fprintf(env.Stdout, "Refused: %s\n", refusal)
	}
	if r.Error != nil {
		env.PrintError(problem.Of(r.Error))
	}
	if len(r.Changes) > 0 {
		fmt.Fprint(env.Stdout, "\nThe configuration needs these changes. Paste them into a file that is read last, such as zz-holdfast.hcl:\n\n")
		printChanges(env, r.Changes)
		fmt.Fprintln(env.Stdout)
	}
	result := "valid"
	if !r.Valid {
		result = "not valid"
	}
	counts := fmt.Sprintf("%d obeyed, %d ignored, %d refused", count[engineconfig.Obeyed], count[engineconfig.Ignored], count[engineconfig.Refused])
	if n := count[engineconfig.Unchecked]; n > 0 {
		counts += fmt.Sprintf(", %d unchecked", n)
	}
	fmt.Fprintf(env.Stdout, "Configuration is %s: %s.\n", result, counts)
	return nil
}

func printChanges(env *command.Env, changes []engineconfig.Change) {
	for line := range strings.Lines(engineconfig.FormatChanges(changes)) {
		printable.Fprintf(env.Stdout, "%s\n", strings.TrimSuffix(line, "\n"))
	}
}
