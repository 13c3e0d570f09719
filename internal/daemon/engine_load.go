// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"os"
	"slices"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

// A loader builds an engine's configuration from files, flags and the environment.
type loader struct {
	env          *command.Env
	input        engineconfig.Input
	logFile      string
	convert, dev bool
	// devDir is the data directory of -dev, unless one is configured.
	devDir string
	// first makes only the first load create devDir, because a reload cannot change the data directory.
	first sync.Once
	// readStrict keeps a reload from reading the data disk, which may hang, and strict is what it has read.
	readStrict sync.Once
	strict     bool
	port       clientPort
	role       impliedRole
}

func newLoader(env *command.Env, flags *flag.FlagSet, defaults engineconfig.Defaults) *loader {
	l := &loader{env: env, input: engineconfig.Input{Defaults: defaults, Getenv: env.Getenv}}
	l.input.AcceptExposure = defaults == engineconfig.ConsulDefaults && env.Profile.Has(profile.ReportsWeaknesses)
	l.input.Federate = defaults == engineconfig.ConsulDefaults && env.Profile.Has(profile.Federation)
	flags.Var((*command.Strings)(&l.input.Files), "config-file", "configuration `file`; may be repeated")
	flags.Var((*command.Strings)(&l.input.Dirs), "config-dir", "`directory` from which to read every *.hcl and *.json; may be repeated")
	flags.Var((*command.Strings)(&l.input.Fragments), "hcl", "configuration `text`, which overrides files; may be repeated")
	flags.Func("config-format", "read all files of -config-dir, whatever their extension; `format` is hcl or json", func(format string) error {
		if format != "hcl" && format != "json" {
			return errors.New("write hcl or json")
		}
		l.input.AnyExtension = true // the format is detected from the content
		return nil
	})
	flags.StringVar(&l.logFile, "log-config-file", "", "logging configuration `file` (logs.yaml); overrides log_config_file")
	flags.BoolVar(&l.convert, "convert-log", false, "convert existing raft logs to the configured backend before serving")
	flags.BoolVar(&l.dev, "dev", false, "run a single server for development, with Consul's defaults; it allows plain text on any\naddress, and any host name; without -data-dir, its data is deleted when it exits")
	l.input.Flags = []map[string]any{defineConsulFlags(flags)}
	return l
}

func defineEngine(defaults engineconfig.Defaults) func(*command.Env, *flag.FlagSet) func(context.Context, []string) error {
	return func(env *command.Env, flags *flag.FlagSet) func(context.Context, []string) error {
		l := newLoader(env, flags, defaults)
		return func(ctx context.Context, args []string) (err error) {
			if err := command.NoArgs(args); err != nil {
				return err
			}
			defer func() { err = errors.Join(err, os.RemoveAll(l.devDir)) }() // it ignores an empty path
			return runEngine(ctx, env, loadOwnerToken(l.input.Files, l.input.Dirs), l.load)
		}
	}
}

// useConsulDefaults makes the loader read a configuration as consul agent does.
func (l *loader) useConsulDefaults() {
	l.input.Defaults = engineconfig.ConsulDefaults
	l.input.AcceptExposure = profile.Consul.Has(profile.ReportsWeaknesses)
	l.input.Federate = profile.Consul.Has(profile.Federation)
}

// source returns the input, once the flags are parsed.
func (l *loader) source() engineconfig.Input {
	in := l.input
	if l.dev {
		in.Defaults = engineconfig.DevDefaults
	}
	return in
}

func (l *loader) load() (*engineconfig.Config, error) {
	said, err := l.source().Load()
	if err != nil {
		return nil, err
	}
	l.first.Do(func() {
		if l.dev && said.File.DataDir == "" {
			l.devDir, err = os.MkdirTemp("", "holdfast-dev-")
		}
	})
	if err != nil {
		return nil, err
	}
	c, err := l.complete(said)
	if err == nil {
		err = cmp.Or(said.File.CheckPlausible(), cmp.Or(c.Invalid...), c.CheckSpelling(), l.role.check(said.File, c))
	}
	if err != nil {
		return nil, said.Placed(err)
	}
	if l.port.err != nil {
		return nil, l.port.err
	}
	if err := addDeclaredTokens(c); err != nil {
		return nil, err
	}
	c.Warnings = append(c.Warnings, said.IgnoredWarnings(c)...)
	return c, nil
}

// complete builds and validates the configuration. Its errors do not include a file position; the caller adds that.
func (l *loader) complete(said *engineconfig.Source) (*engineconfig.Config, error) {
	return l.completeWith(said, complete)
}

// completeWith is complete with another function for building the configuration.
func (l *loader) completeWith(said *engineconfig.Source, build func(*engineconfig.File) (*engineconfig.Config, error)) (*engineconfig.Config, error) {
	file := said.File
	said.DefaultFailover(l.env.Getenv(engineconfig.FailoverVariable))
	file.ConvertLog = file.ConvertLog || l.convert
	file.LogConfigFile = cmp.Or(l.logFile, file.LogConfigFile)
	file.DataDir = cmp.Or(file.DataDir, l.devDir)
	fillDefaults(file)
	if l.input.AcceptExposure {
		l.readStrict.Do(func() { l.strict = hasStrictChecks(file) })
		file.StrictChecks = l.strict
	}
	report := said.Running()
	c, err := build(file)
	if err != nil {
		return nil, err
	}
	l.port.choose(c)
	dropUnsupportedWatches(c)
	c.Invalid = dropInvalid(c)
	c.Running = report
	c.Missed = said.Missed(c)
	if l.input.Federate {
		c.Unfederated = append(c.Unfederated, said.Unfederated(c)...)
	}
	definitions, _ := definitionsOf(c).Parse(c.Node, scriptChecksOf(c)) // the invalid ones were dropped
	c.Warnings = append(c.Warnings, definitions.Warnings...)
	c.Warnings = append(c.Warnings, said.Warnings...)
	if impliesServer(file, c) {
		c.Alerts = append(c.Alerts, joinsAsServer)
	}
	if l.dev && file.DataDir == l.devDir {
		c.Warnings = append(c.Warnings, "development mode: all data is deleted when the engine exits")
	}
	return c, nil
}

// dropUnsupportedWatches removes the watches of the types that only Consul serves, with a warning.
func dropUnsupportedWatches(c *engineconfig.Config) {
	const noMesh = "Holdfast has no service mesh"
	reasons := map[string]string{"connect_roots": noMesh, "connect_leaf": noMesh, "agent_service": "Holdfast does not support this type"}
	c.Definitions.Watches = slices.DeleteFunc(slices.Clone(c.Definitions.Watches), func(w engineconfig.Definition) bool {
		kind, _ := w.Block["type"].(string)
		why, unsupported := reasons[kind]
		if unsupported {
			c.Warnings = append(c.Warnings, "ignoring a watch of the type "+kind+": "+why)
		}
		return unsupported
	})
}
