// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package transfer

import (
	"bytes"
	"errors"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/consuldata"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/consuldata/consuldatatest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/migrate"
)

// A value that an ordinary write may not store is found before anything is written.
func TestImportLimitsOrdinaryWrites(t *testing.T) {
	file := consuldatatest.Snapshot(consuldata.Entry{Key: "a"}, consuldata.Entry{Key: "big", Value: make([]byte, kv.MaxValueBytes+1)})
	in := importSource{file: bytes.NewReader(file), isSnapshot: true}
	if err := in.validate(false); err != nil || len(in.keys) != 2 {
		t.Fatalf("%d keys: %v", len(in.keys), err)
	}
	if err := in.limitToWrites(false); !errors.Is(err, migrate.ErrUnsupported) {
		t.Errorf("got %v, want an unsupported key", err)
	}
	if err := in.limitToWrites(true); err != nil || len(in.keys) != 1 || len(in.skipped) != 1 {
		t.Errorf("%d keys, %d skipped: %v", len(in.keys), len(in.skipped), err)
	}
}
