// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cli

import (
	"flag"
	"io"
	"regexp"
	"slices"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
)

// destructive lists commands that must have a confirmation although their names do not say so.
var destructive = []string{"cluster apply", "migrate", "operator accept-journal-loss", "operator level", "operator recover", "image seal", "tls rotate", "tls authority rotate"}

// destructiveName matches the names of the other commands that must have one.
var destructiveName = regexp.MustCompile(` (delete|destroy|deregister|purge|remove|reset|restore|retire|revoke)\b`)

// TestConfirmationsAreUniform checks that every destructive command has the same flag to skip its confirmation, and that
// other spellings are aliases of it.
func TestConfirmationsAreUniform(t *testing.T) {
	// A service registers itself again when it restarts, and its stop script calls this command.
	const exempt = "services deregister"
	// These force something other than a confirmation.
	forceOverrides := []string{"import", "operator convert-log"}
	for name, c := range commands() {
		if c.Define == nil {
			continue
		}
		flags := flag.NewFlagSet(name, flag.ContinueOnError)
		c.Define(&command.Env{Stdout: io.Discard, Stderr: io.Discard, Getenv: func(string) string { return "" }}, flags)
		approve := flags.Lookup(command.ApprovalFlag)
		if approve == nil && name != exempt && (destructiveName.MatchString(name) || slices.Contains(destructive, name)) {
			t.Errorf("%s has no -%s", name, command.ApprovalFlag)
		}
		if approve != nil && approve.Usage != "skip the confirmation" {
			t.Errorf("%s does not use command.NewApproval", name)
		}
		for _, alias := range []string{"yes", "y", "force", "confirm"} {
			if flags.Lookup(alias) == nil || alias == "force" && slices.Contains(forceOverrides, name) {
				continue
			}
			if err := flags.Set(alias, "true"); err != nil || approve == nil || approve.Value.String() != "true" {
				t.Errorf("%s: -%s is not an alias of -%s", name, alias, command.ApprovalFlag)
			}
		}
	}
}
