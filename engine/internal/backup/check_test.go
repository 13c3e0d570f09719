// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package backup

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"testing/iotest"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// The API client detects a damaged archive without importing the engine.
func TestClientChecks(t *testing.T) {
	whole := sample(t)
	info, err := api.CheckSnapshot(bytes.NewReader(whole))
	if err != nil || info.Keys != 6 || info.Cluster != "orders" || info.ID == "" || info.Created.IsZero() {
		t.Fatalf("%+v, %v", info, err)
	}
	for i := range whole {
		broken := bytes.Clone(whole)
		broken[i] ^= 1
		if _, err := api.CheckSnapshot(bytes.NewReader(broken)); !errors.Is(err, api.ErrNoSnapshot) {
			t.Errorf("corruption of byte %d: got %v, want ErrNoSnapshot", i, err)
		}
		if _, err := api.CheckSnapshot(bytes.NewReader(whole[:i])); !errors.Is(err, api.ErrNoSnapshot) {
			t.Errorf("truncation to %d bytes: got %v, want ErrNoSnapshot", i, err)
		}
	}
	gone := errors.New("the disk is gone")
	if _, err := api.CheckSnapshot(io.MultiReader(bytes.NewReader(whole[:40]), iotest.ErrReader(gone))); !errors.Is(err, gone) || errors.Is(err, api.ErrNoSnapshot) {
		t.Errorf("a file that cannot be read: %v", err)
	}
}
