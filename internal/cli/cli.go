// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package cli is the command line of the holdfast binary. The commands are in its subpackages, one
// package per subject; internal/command is the framework that they share.
//
// Data goes to standard output, messages to standard error. Commands that print a table print JSON with -json.
// The exit code is 0 on success, 1 on failure, 2 for a usage error and 78 for an invalid engine configuration.
//
// Flags follow the standard flag package (-name and --name are the same) and may appear before or after arguments.
package cli

import (
	"context"
	"io"
	"maps"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/catalog"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/certs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/cluster"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/debug"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/entrypoint"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/history"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/host"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/keys"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/operator"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/remote"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/sessions"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/snapshot"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/transfer"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/watches"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/daemon"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

// Env is the environment in which a command runs.
type Env struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Getenv         func(string) string
	Version        string
	// Name is the name under which the program was invoked. It selects the profile.
	Name string
}

// Run runs one command line and returns its exit code.
func Run(ctx context.Context, args []string, env Env) int {
	if slices.Equal(args, operator.ThawerArgs) {
		return operator.RunThawer(env.Stderr)
	}
	if env.Name == entrypoint.Name {
		return runEntrypoint(ctx, args, env)
	}
	selected, args, err := profile.Select(env.Name, args)
	if err != nil {
		(&command.Env{Stderr: env.Stderr}).PrintError(problem.Of(err))
		return command.ExitFailed
	}
	args = entrypoint.WithLocalConfig(selected, args, env.Getenv)
	all := commands()
	if selected.Has(profile.AgentIsEngine) {
		all["agent"] = daemon.ConsulAgent()
	}
	if selected.Has(profile.ConsulCommands) {
		maps.Copy(all, consulCommands())
	}
	return all.Run(ctx, args, command.Env{
		Stdin: env.Stdin, Stdout: env.Stdout, Stderr: env.Stderr, Getenv: env.Getenv, Version: env.Version, Profile: selected,
	})
}

// runEntrypoint runs the arguments of a container.
func runEntrypoint(ctx context.Context, args []string, env Env) int {
	line, err := entrypoint.Translate(args, env.Getenv, command.NewSet(commands(), consulCommands()))
	if err == nil {
		err = entrypoint.Mark()
	}
	switch {
	case err != nil:
	case entrypoint.InConsulVariant(env.Getenv):
		err = line.Launch(env.Stderr)
	case line.Program == profile.ConsulName:
		env.Name = line.Program
		return Run(ctx, line.Args, env)
	default:
		err = line.Exec()
	}
	(&command.Env{Stderr: env.Stderr}).PrintError(problem.Of(err))
	return command.ExitFailed
}

func commands() command.Set {
	return command.NewSet(
		acl.Commands(),
		catalog.Commands(),
		certs.Commands(),
		cluster.Commands(),
		daemon.Commands(),
		debug.Commands(),
		history.Commands(),
		host.Commands(),
		keys.Commands(),
		operator.Commands(),
		remote.Commands(),
		sessions.Commands(),
		snapshot.Commands(),
		transfer.Commands(),
		watches.Commands(),
	)
}

// consulCommands returns the commands that only Consul's profile has.
func consulCommands() command.Set {
	noMesh := command.Unsupported("Holdfast has no service mesh and no configuration entries")
	noPeering := command.Unsupported("Holdfast has no cluster peering")
	all := command.Set{
		"config": noMesh, "connect": noMesh, "intention": noMesh, "resource": noMesh, "troubleshoot": noMesh,
		"peering": noPeering, "services export": noPeering, "services exported-services": noPeering,
		"exec":            command.Unsupported("Holdfast has no remote execution"),
		"operator usage":  command.Unsupported("Holdfast does not count billable instances"),
		"snapshot decode": command.Unsupported("Holdfast's snapshots have another format"),
	}
	maps.Copy(all, certs.ConsulCommands())
	maps.Copy(all, operator.ConsulCommands())
	return all
}
