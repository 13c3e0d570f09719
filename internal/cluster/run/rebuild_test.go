// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

// TestRebuildRefusesAnOldBinary runs without a platform, because the binary must be refused before the platform is used.
func TestRebuildRefusesAnOldBinary(t *testing.T) {
	w := &Apply{Binary: filepath.Join(t.TempDir(), "holdfast")}
	if err := os.WriteFile(w.Binary, fmt.Appendf(nil, "holdfast-supports: level=1 revision=%d;", build.Previous-1), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := w.Rebuild(t.Context(), "owner"); !errors.Is(err, plan.ErrBinaryTooOld) {
		t.Errorf("got %v, want %v", err, plan.ErrBinaryTooOld)
	}
}
