// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package harness

import (
	"encoding/json"
	"net"
	"os"
	"slices"
)

// Holdfast is the start of a command line that runs the holdfast program. Usually it is only the path of the binary. It
// can include a wrapper such as prlimit, or the argument that makes a test binary act as holdfast.
type Holdfast []string

func (h Holdfast) command(name string, args ...string) []string {
	return slices.Concat([]string(h), []string{name}, args)
}

// Engine returns the command line of `holdfast engine`.
func (h Holdfast) Engine(flags ...string) []string { return h.command("engine", flags...) }

// CockroachStyle returns the command line of `holdfast start`, which runs an engine with CockroachDB's flags.
func (h Holdfast) CockroachStyle(flags ...string) []string { return h.command("start", flags...) }

// Configure writes a configuration file, and returns the command line of an engine that reads it.
func (h Holdfast) Configure(file string, config any) ([]string, error) {
	return h.Engine("-config-file", file), WriteConfig(file, config)
}

// WriteConfig writes a configuration as JSON, which both Holdfast and Consul read.
func WriteConfig(file string, config any) error {
	text, err := json.Marshal(config)
	if err != nil {
		return err
	}
	return os.WriteFile(file, text, 0o600)
}

// CheckUnused returns an error if a TCP address is in use. Call it before a node starts on a fixed port. Otherwise
// another program, such as a developer's own cluster, could receive the load.
func CheckUnused(address string) error {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	return l.Close()
}
