// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package daemon runs the engine process for `holdfast engine`, `holdfast start` and `consul agent`: configuration
// and its validation, logging, server discovery, signal handling and shutdown. `holdfast redirect` is here because it reads
// the same configuration.
package daemon

import (
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
)

// Commands returns the commands of this package.
func Commands() command.Set {
	return command.Set{
		"engine":   engineCommand,
		"redirect": redirectCommand(),
		"start":    startCommand,
		"validate": validateCommand,
	}
}

// ConsulAgent returns the command that replaces the host agent when the program runs as consul.
func ConsulAgent() command.Command {
	return command.Command{Synopsis: "Run an engine with Consul's defaults", Usage: "[options]", Help: agentHelp, Define: defineEngine(engineconfig.ConsulDefaults)}
}

const agentHelp = `Runs one engine in the foreground, like holdfast engine, but with Consul's defaults: a client node
unless server is true, DNS on port 8600, HTTPS disabled, and joining at port 8301.

  consul agent -dev
  consul agent -config-dir /etc/consul.d

Listeners stay on loopback unless the configuration names other addresses or machines. The log and
the status report those that have no TLS, and allow_plaintext = false refuses them.
consul validate lists the keys that have no effect.

` + systemsHelp
