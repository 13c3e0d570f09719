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
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/config"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

var validateCommand = command.Command{
	Synopsis: "Check an engine's configuration, key by key",
	Usage:    "[options] FILE|DIRECTORY...",
	Help: `Reads a configuration as the engine does, and lists every key as obeyed, ignored or refused, with
the reason. It also checks certificates, services, checks and watches. It starts nothing and changes
no file. The flags of holdfast engine are accepted, so add those of your service unit.

The exit code is 1 if a key is refused or the engine would not start. A security key that cannot be
enforced counts as refused, although an engine that listens on loopback only starts with it. So does
an invalid service, check or watch, which holdfast engine skips and consul agent refuses.

  $ holdfast validate /etc/holdfast/engine.hcl
  $ holdfast validate -consul -json /etc/consul.d`,
	Define: func(env *command.Env, flags *flag.FlagSet) func(context.Context, []string) error {
		l := newLoader(env, flags, config.HoldfastDefaults)
		flags.VisitAll(func(f *flag.Flag) { f.Usage = "" }) // the help of holdfast engine documents these flags
		asConsul := flags.Bool("consul", env.Name == command.ConsulName, "use the defaults of consul agent")
		asJSON := flags.Bool("json", false, "print JSON")
		quiet := flags.Bool("quiet", false, "print nothing if the configuration is valid")
		return func(_ context.Context, paths []string) error {
			if *asConsul {
				l.input.Defaults = config.ConsulDefaults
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
			var err error
			switch {
			case *quiet && report.Valid:
			case *asJSON:
				err = command.PrintJSON(env.Stdout, report)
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

// check does what the engine does with a configuration before it opens stores and listeners.
func (l *loader) check(said *config.Source) (*config.Config, error) {
	c, err := l.complete(said)
	if err != nil {
		return nil, err
	}
	if len(c.Invalid) > 0 {
		return c, c.Invalid[0]
	}
	c = chooseName(c)
	if _, err := readLogs(c); err != nil {
		return c, err
	}
	if _, err := datacenters(c.Datacenters); err != nil {
		return c, err
	}
	if c.TLS.Enrolls() {
		_, err := pki.LoadCAs(c.TLS.CA, "", time.Now())
		return c, err
	}
	log := hclog.NewNullLogger()
	certs, err := openCerts(c, log)
	if err != nil || c.Client != nil {
		return c, err
	}
	cfg := nodeConfig(c, l.env.Version, log)
	if certs != nil {
		cfg.Security = certs
		if c.TLS.Enrollment.TTL > 0 {
			if err := issuerOf(c, certs).Check(); err != nil {
				why := "this server cannot issue certificates: " + problem.Of(err).Why
				c.Ignored["auto_encrypt.allow_tls"], c.Ignored["auto_encrypt.cert_ttl"] = why, why
			}
		}
	}
	return c, cfg.Validate()
}

func printReport(env *command.Env, r *config.Report) error {
	count := map[config.Verdict]int{}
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
		if k.Verdict == config.Refused {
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
	result := "valid"
	if !r.Valid {
		result = "not valid"
	}
	fmt.Fprintf(env.Stdout, "Configuration is %s: %d obeyed, %d ignored, %d refused.\n", result, count[config.Obeyed], count[config.Ignored], count[config.Refused])
	return nil
}
