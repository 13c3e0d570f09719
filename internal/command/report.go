// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

// Exit codes.
const (
	ExitOK     = 0
	ExitFailed = 1
	exitUsage  = 2
	// exitConfig is EX_CONFIG from sysexits.h, for an engine whose configuration is invalid. The next start would fail
	// in the same way, so systemd does not restart the engine.
	exitConfig = 78
	// exitUnknownCommand is Consul's.
	exitUnknownCommand = 127
)

// ConfigError marks an error as caused by an invalid configuration. It is reported with exit code 78.
type ConfigError struct{ Err error }

func (e ConfigError) Error() string { return e.Err.Error() }

// Unwrap returns the underlying error, which includes the remedy.
func (e ConfigError) Unwrap() error { return e.Err }

// usageError is an invalid command line.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

// Usage returns an error about the command line. It is reported with a pointer to the help, and exit code 2.
func Usage(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

func isUsage(err error) bool { return is[usageError](err) }

func is[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

// expired reports whether a node's certificate is outside its period of validity.
func expired(err error) bool {
	invalid, ok := errors.AsType[x509.CertificateInvalidError](err)
	return ok && invalid.Reason == x509.Expired
}

// report prints the error of a command and returns the exit code for it.
func (env *Env) report(name string, err error) int {
	if err == nil {
		return ExitOK
	}
	if isUsage(err) {
		line := env.program() + " " + name
		env.PrintError(problem.Error{Why: fmt.Sprintf("%s: %v", line, err), Next: "See `" + line + " -help`."})
		if env.Profile.Has(profile.ConsulExitCodes) {
			return ExitFailed
		}
		return exitUsage
	}
	if code, ok := errors.AsType[ExitCode](err); ok {
		return int(code)
	}
	p := problem.Of(agentRefusal(err))
	if p.What == "" && p.Next == "" {
		p.Next = advice(err)
	}
	env.PrintError(p)
	if _, ok := errors.AsType[ConfigError](err); ok {
		return exitConfig
	}
	return ExitFailed
}

// agentRefusal decodes the response with which an agent refuses an observer's request. It returns any other error unchanged.
func agentRefusal(err error) error {
	var refusal problem.Cause
	response, ok := errors.AsType[*api.Error](err)
	if ok && response.Status == http.StatusForbidden && json.Unmarshal([]byte(response.Body), &refusal) == nil && refusal.What != "" {
		return &refusal
	}
	return err
}

// PrintError writes p to standard error.
func (env *Env) PrintError(p problem.Error) {
	p.Why = env.Hint(p.Why)
	p.Next = env.hintWithVariables(p.Next)
	fmt.Fprint(env.Stderr, printable.Text(problem.Text("Error", p)))
}

// advice returns the remedy for an error of an API client, in terms of flags and commands.
func advice(err error) string {
	switch {
	case expired(err):
		return "The node's certificate has expired, or this machine's clock is wrong. On the node, `holdfast status` works without TLS and shows how to renew it."
	case is[x509.UnknownAuthorityError](err):
		return "The node's certificate is from a CA that is not trusted. Specify the cluster's current ca.crt with -ca-file."
	case is[x509.HostnameError](err):
		return "Use an address that the node's certificate names, or specify that name with -tls-server-name."
	case errors.Is(err, api.ErrNotReached):
		next := "Specify a running node with -http-addr or HOLDFAST_HTTP_ADDR."
		if op, ok := errors.AsType[*net.OpError](err); ok && op.Addr != nil {
			if _, port, _ := net.SplitHostPort(op.Addr.String()); port == "80" || port == "443" {
				next += " A URL without a port means " + port + "; nodes listen on 8500, and on 8501 with TLS."
			}
		}
		return next
	case errors.Is(err, api.ErrOutcomeUnknown):
		return "Read the key before you write it again."
	case errors.Is(err, problem.ErrAgentUnreachable):
		return "Start one with `holdfast agent -dir DIR`, or specify the socket of a running agent; `-help` shows the flag."
	case errors.Is(err, api.ErrACLDisabled):
		return "Enable ACLs with `holdfast acl enable`."
	case errors.Is(err, api.ErrTokenRequired):
		return "Specify a token file with -token-file, or set HOLDFAST_HTTP_TOKEN."
	}
	return ""
}

// ExitCode is returned by a command that has already reported its result.
type ExitCode int

func (c ExitCode) Error() string { return fmt.Sprintf("exit status %d", int(c)) }

// Refuse returns the error of a command that stopped before it changed anything.
func Refuse(why, next string) error {
	return &problem.Cause{What: "nothing was changed", Why: why, Next: next}
}
