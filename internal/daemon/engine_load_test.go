// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"flag"
	"path/filepath"
	"slices"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
)

func loadFlags(t *testing.T, args ...string) *engineconfig.Config {
	t.Helper()
	flags := flag.NewFlagSet("engine", flag.ContinueOnError)
	l := newLoader(&command.Env{Getenv: func(string) string { return "" }}, flags, engineconfig.HoldfastDefaults)
	if err := flags.Parse(args); err != nil {
		t.Fatal(err)
	}
	c, err := l.load()
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// A container may have a read-only root file system.
func TestDevNeedsNoTemporaryDirectoryWithDataDir(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	if c := loadFlags(t, "-dev"); filepath.Dir(c.Stores[0].Path) != dir {
		t.Errorf("without -data-dir, the stores are %v", c.Stores)
	}
	t.Setenv("TMPDIR", filepath.Join(dir, "missing"))
	loadFlags(t, "-dev", "-data-dir", dir)
}

func TestUnsupportedWatchesAreIgnored(t *testing.T) {
	c := loadFlags(t, "-data-dir", t.TempDir(), "-hcl", `watches = [{ type = "agent_service", service_id = "a", args = ["true"] }]`)
	if !slices.Contains(c.Warnings, "ignoring a watch of the type agent_service: Holdfast does not support this type") {
		t.Errorf("the warnings are %q", c.Warnings)
	}
}
