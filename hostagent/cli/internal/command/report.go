// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/pki"
)

// Exit codes.
const (
	ExitOK     = 0
	ExitFailed = 1
	exitUsage  = 2
	// exitConfig is sysexits' EX_CONFIG: an engine whose configuration is refused. The next
	// start would refuse it too, so systemd makes none.
	exitConfig = 78
)

// ConfigError is why a configuration is refused.
type ConfigError struct{ Err error }

func (e ConfigError) Error() string { return e.Err.Error() }

// Unwrap returns the error itself, which has what to do.
func (e ConfigError) Unwrap() error { return e.Err }

// errUsage classes errors of calling a command in a wrong way.
var errUsage = errors.New("wrong usage")

func Usage(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{errUsage}, args...)...)
}

// report prints the error of a command and returns the exit code for it.
func (env *Env) report(name string, err error) int {
	switch {
	case err == nil:
		return ExitOK
	case errors.Is(err, errUsage):
		fmt.Fprintf(env.Stderr, "Error: holdfast %s: %s\nSee `holdfast %s -help`.\n",
			name, strings.TrimPrefix(err.Error(), errUsage.Error()+": "), name)
		return exitUsage
	}
	if code, ok := errors.AsType[ExitCode](err); ok {
		return int(code)
	}
	if e, ok := errors.AsType[*agentapi.Error](err); ok {
		fmt.Fprintf(env.Stderr, "Error: %s: %s\n%s\n", e.What, strings.TrimPrefix(e.Why, e.What+": "), e.Next) // an error that was wrapped says it, too
		if _, ok := errors.AsType[ConfigError](err); ok {
			return exitConfig
		}
		return ExitFailed
	}
	if r, ok := errors.AsType[*pki.Refusal](err); ok {
		fmt.Fprintf(env.Stderr, "Error: the certificates are refused: %v\n%s\n", r, r.Next)
		return ExitFailed
	}
	fmt.Fprintf(env.Stderr, "Error: %v\n", err)
	if next := advice(err); next != "" {
		fmt.Fprintln(env.Stderr, next)
	}
	return ExitFailed
}

// advice is what to do about an error of a client.
func advice(err error) string {
	switch {
	case errors.Is(err, api.ErrNotReached):
		next := "Name a running node with -http-addr or HOLDFAST_HTTP_ADDR."
		if op, ok := errors.AsType[*net.OpError](err); ok && op.Addr != nil {
			if _, port, _ := net.SplitHostPort(op.Addr.String()); port == "80" || port == "443" {
				next += " A URL without a port means " + port + "; nodes listen on 8500, and on 8501 with certificates."
			}
		}
		return next
	case errors.Is(err, api.ErrOutcomeUnknown):
		return "Read the key before you write it again."
	case errors.Is(err, agentapi.ErrUnreachable):
		return "Start one with `holdfast agent -dir DIR`, or name the socket of one that runs; `-help` says with which flag."
	}
	if refused, ok := errors.AsType[*api.Error](err); ok {
		switch {
		case strings.Contains(refused.Body, "ACL support disabled"):
			return "`holdfast acl enable` switches ACLs on."
		case strings.Contains(refused.Body, "anonymous token lacks"):
			return "Name a file with a token with -token-file, or put the token into HOLDFAST_HTTP_TOKEN."
		}
	}
	return ""
}

// ExitCode ends a command that has said all there is to say.
type ExitCode int

func (c ExitCode) Error() string { return fmt.Sprintf("exit status %d", int(c)) }
