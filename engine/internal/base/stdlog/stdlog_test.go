// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stdlog

import (
	"io"
	"log"
	"os"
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
