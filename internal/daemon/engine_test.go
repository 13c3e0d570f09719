// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"flag"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/logs"
)

// After a repair, the engine uses and reports the log sinks of its configuration. The agent compares that report with its spec.
func TestRestartForRepairAppliesLogging(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "logs.yaml")
	if err := os.WriteFile(file, []byte("sinks: {file-groups: {default: {}}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	flags := flag.NewFlagSet("engine", flag.ContinueOnError)
	l := newLoader(&command.Env{Getenv: func(string) string { return "" }}, flags, engineconfig.HoldfastDefaults)
	if err := flags.Parse([]string{"-data-dir", dir, "-log-config-file", file, "-log-level", "debug"}); err != nil {
		t.Fatal(err)
	}
	sinks, err := logs.Open(logs.Default(), logs.Options{Stderr: io.Discard})
	if err != nil {
		t.Fatal(err)
	}
	c, err := (&process{load: l.load, sinks: sinks}).loadAgain()
	if err != nil {
		t.Fatal(err)
	}
	sinks.Logger().Debug("restarted")
	if err := sinks.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(filepath.Join(dir, "logs", "holdfast.log")); !strings.Contains(string(text), "restarted") {
		t.Errorf("the log file contains %q (%v)", text, err)
	}
	for key := range c.Running.Values {
		if strings.HasPrefix(key, "log_sinks.") {
			return
		}
	}
	t.Errorf("the running configuration has no sinks: %v", c.Running.Values)
}
