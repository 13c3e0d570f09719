// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
)

// These names make the harness for real processes available outside test/, where it cannot be imported.
type (
	// Holdfast is [harness.Holdfast].
	Holdfast = harness.Holdfast
	// Process is [harness.Process].
	Process = harness.Process
)

// StartProcess starts a real process with the environment env, and kills it when the test ends.
func StartProcess(tb testing.TB, argv, env []string, log string) *Process {
	tb.Helper()
	p, err := harness.Start(argv, harness.Options{Log: log, Env: env})
	if err != nil {
		tb.Fatal(err)
	}
	// The context ends before any cleanup runs, so no cleanup waits for a connection of the process.
	context.AfterFunc(tb.Context(), p.Kill)
	tb.Cleanup(p.Kill)
	return p
}
