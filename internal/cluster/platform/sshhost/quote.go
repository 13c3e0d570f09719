// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/shell"
)

var (
	errNUL      = errors.New("it has a NUL byte")
	errVariable = errors.New("it is not a valid environment variable name")
	errLines    = errors.New("it has more than one line: send it by standard input")
)

var variable = lazyregexp.New(`^[A-Za-z_][A-Za-z0-9_]*$`)

// commandLine returns the line for the user's login shell, and a head to prepend to the command's standard input. The
// line is visible in the machine's process list, so secrets go in head, from which the script reads them into its
// environment. The shell's read consumes nothing past the newline, so the rest of the input is unaffected.
func (c Command) commandLine(sudo bool) (line, head string, err error) {
	var script strings.Builder
	for _, name := range slices.Sorted(maps.Keys(c.SecretEnv)) {
		value := c.SecretEnv[name]
		if err := checkVariable(name, value); err != nil {
			return "", "", err
		}
		if strings.ContainsAny(value, "\n\r") {
			return "", "", fmt.Errorf("%w: %s: %w", ErrConfig, name, errLines)
		}
		fmt.Fprintf(&script, "IFS= read -r %s && export %[1]s || exit 125\n", shell.Word(name))
		head += value + "\n"
	}
	for _, name := range slices.Sorted(maps.Keys(c.Env)) {
		if err := checkVariable(name, c.Env[name]); err != nil {
			return "", "", err
		}
		fmt.Fprintf(&script, "export %s=%s\n", name, shell.ScriptWord(c.Env[name]))
	}
	if len(c.Args) > 0 {
		script.WriteString("exec")
		for _, a := range c.Args {
			script.WriteString(" " + shell.ScriptWord(a))
		}
	} else {
		script.WriteString(c.Script)
	}
	if strings.ContainsRune(script.String(), 0) {
		return "", "", fmt.Errorf("%w: %s: %w", ErrConfig, c.name(), errNUL)
	}
	line = "exec "
	if sudo {
		line += "sudo -n -- "
	}
	if c.Timeout > 0 {
		// Enforce the timeout remotely in case the client cannot. It is a second longer, so that the client usually
		// times out first.
		line += fmt.Sprintf("timeout -k 5 %d ", int(c.Timeout.Seconds())+1)
	}
	return line + "/bin/sh -c " + shell.ScriptWord(script.String()), head, nil
}

func checkVariable(name, value string) error {
	switch {
	case !variable.MatchString(name):
		return fmt.Errorf("%w: %q: %w", ErrConfig, name, errVariable)
	case strings.ContainsRune(value, 0):
		return fmt.Errorf("%w: %s: %w", ErrConfig, name, errNUL)
	}
	return nil
}
