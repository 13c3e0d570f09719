// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

const holdfastName, consulName = "holdfast", "consul"

// object is a JSON object in a request or a configuration file.
type object = map[string]any

// A system is what differs between Holdfast and Consul. Both read the same configuration and serve the same API.
type system interface {
	name() string
	version() string
	// createCA creates the files in a cluster's directory that configure needs.
	createCA(ctx context.Context, dir string) error
	// configure adds a node's certificate and the system's own settings to the common configuration.
	configure(ctx context.Context, b *testbed, n *node, config *nodeConfig) error
	command(configFile string) []string
	// term returns a server's raft term.
	term(ctx context.Context, server caller) (uint64, error)
	// ready returns nil once a restarted server serves stale reads from its own state, which includes index.
	ready(ctx context.Context, server caller, index uint64) error
	// simulator may return errUnsupported.
	simulator(t *trial) (simulator, error)
	// keyAgents returns a function that starts simulated client nodes for watches of keys.
	keyAgents(t *trial) (startAgent, error)
}

// nodeConfig is a configuration file, with shortcuts to the objects in it.
type nodeConfig struct{ top, tokens, ports object }

// findSystems returns Consul before Holdfast, so that each of Holdfast's rows is complete as soon as it is measured.
func findSystems(ctx context.Context, o options, logf func(string, ...any)) (systems []system, err error) {
	if o.systems == nil || slices.Contains(o.systems, consulName) {
		switch p, err := findProgram(ctx, consulName); {
		case err == nil:
			systems = append(systems, consul{p})
		case o.systems == nil && errors.Is(err, exec.ErrNotFound):
			logf("consul is not on PATH: measuring Holdfast alone, without ratios")
		default:
			return nil, fmt.Errorf("cannot run Consul: %w: put it on PATH, or use -systems holdfast", err)
		}
	}
	if o.systems == nil || slices.Contains(o.systems, holdfastName) {
		p, err := findProgram(ctx, o.holdfast)
		if err != nil {
			return nil, fmt.Errorf("cannot run Holdfast: %w: run make build, or name the binary with -holdfast", err)
		}
		systems = append(systems, holdfast{p})
	}
	return systems, nil
}

// A program is the binary of a system.
type program struct {
	path   string
	banner string // the first line of its version command
}

func findProgram(ctx context.Context, name string) (p program, err error) {
	if p.path, err = exec.LookPath(name); err != nil {
		return p, err
	}
	if p.path, err = filepath.Abs(p.path); err != nil {
		return p, err
	}
	out, err := p.run(ctx, "", "version")
	p.banner, _, _ = strings.Cut(out, "\n")
	return p, err
}

func (p program) version() string { return p.banner }

func (p program) run(ctx context.Context, dir string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, p.path, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "CHECKPOINT_DISABLE=1")
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", cmd, err, out)
	}
	return string(out), nil
}
