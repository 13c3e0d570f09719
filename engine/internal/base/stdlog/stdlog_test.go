// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stdlog

import (
	"io"
	"log"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// stderr is read during initialization: "go test -json" replaces os.Stderr afterwards.
var stderr io.Writer = os.Stderr

func TestStandardLoggerHasDefaults(t *testing.T) {
	if log.Writer() != stderr || log.Flags() != log.LstdFlags || log.Prefix() != "" {
		t.Errorf("output %T, flags %d, prefix %q", log.Writer(), log.Flags(), log.Prefix())
	}
}

func TestConfiguredLoggerIsKept(t *testing.T) {
	var out strings.Builder
	l := log.New(&out, "app: ", 0)
	restore(l)
	l.Print("started")
	if got := out.String(); got != "app: started\n" {
		t.Errorf("got %q", got)
	}
}

// TestLinkedWithCapnslog checks that no package of the module links capnslog without this package.
func TestLinkedWithCapnslog(t *testing.T) {
	const (
		module = "github.com/holdfastdb/terraform-provider-holdfast"
		self   = module + "/engine/internal/base/stdlog"
	)
	out, err := exec.CommandContext(t.Context(), "go", "list", "-f", `{{.ImportPath}} {{join .Deps " "}}`, module+"/...").Output()
	if err != nil {
		t.Fatal(err)
	}
	needed := false
	for line := range strings.Lines(string(out)) {
		if linked := strings.Fields(line); slices.Contains(linked, capnslog) {
			needed = true
			if !slices.Contains(linked, self) {
				t.Errorf("importing %s replaces the standard logger: import %s next to raft-wal", linked[0], self)
			}
		}
	}
	if !needed {
		t.Error("capnslog is no longer linked: delete this package")
	}
}
