// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// ProxyCommand is a program and its arguments. Its standard input and output replace the TCP connection to the first
// SSH server, like OpenSSH's ProxyCommand. No shell is involved. In the arguments, {host} and {port} stand for that
// server, and {instance}, {zone} and {project} for its Instance.
type ProxyCommand []string

// Instance identifies a machine on Compute Engine. Other machines have only a Name, which is their instance_id, or nothing.
type Instance struct{ Project, Zone, Name string }

var (
	errNoProgram   = errors.New("the first element must be a program, without placeholders")
	errPlaceholder = errors.New("unknown placeholder; use {host}, {port}, {instance}, {zone} or {project}")
	errOpenSSH     = errors.New("OpenSSH's tokens are not expanded; use {host} and {port}")
	errNoInstance  = errors.New("only instances of a cluster with gce or of an image have this value, and jump hosts do not; with ssh, instance_id provides {instance}")
	errUnsafe      = errors.New("the command could interpret it as an option or as shell syntax")
)

var (
	// placeholderRE also matches a shell's ${name}, so that it can be left alone.
	placeholderRE = lazyregexp.New(`\$?\{[a-z_]+\}`)
	// inertRE matches values that stay one word even if the command passes them to a shell.
	inertRE = lazyregexp.New(`^[A-Za-z0-9:][A-Za-z0-9._:-]*$`)
)

// Check reports a command that cannot work for any machine: a missing program, or an unknown placeholder.
func (p ProxyCommand) Check() error {
	if _, err := p.expand(Endpoint{Address: "host", Port: 22, Instance: Instance{"project", "zone", "name"}}); err != nil {
		return err
	}
	_, err := exec.LookPath(p[0])
	return err
}

// expand returns the command for a server.
func (p ProxyCommand) expand(e Endpoint) ([]string, error) {
	if len(p) == 0 || p[0] == "" || placeholderRE.MatchString(p[0]) {
		return nil, errNoProgram
	}
	values := map[string]string{"{host}": e.Address, "{port}": strconv.Itoa(e.Port),
		"{instance}": e.Instance.Name, "{zone}": e.Instance.Zone, "{project}": e.Instance.Project}
	argv := slices.Clone(p)
	var err error
	for i, arg := range argv {
		if arg == "%h" || arg == "%p" || arg == "%h:%p" {
			return nil, fmt.Errorf("%s: %w", arg, errOpenSSH)
		}
		argv[i] = placeholderRE.ReplaceAllStringFunc(arg, func(placeholder string) string {
			value, known := values[placeholder]
			switch {
			case strings.HasPrefix(placeholder, "$"):
				return placeholder
			case !known:
				err = fmt.Errorf("%s: %w", placeholder, errPlaceholder)
			case value == "":
				err = fmt.Errorf("%s of %s: %w", placeholder, e.Address, errNoInstance)
			case !inertRE.MatchString(value):
				err = fmt.Errorf("%s is %q: %w", placeholder, value, errUnsafe)
			}
			return value
		})
		if err != nil {
			return nil, err
		}
	}
	return argv, nil
}
