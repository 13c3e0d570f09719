// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

func TestDeclaredLevelIsTheEngines(t *testing.T) {
	if got, want := build.Own().Level, kv.LatestLevel(); got != want {
		t.Errorf("internal/shared/build/support.go declares level %d, but the engine supports %d", got, want)
	}
}
