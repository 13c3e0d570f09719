// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

// TestEarlierLogStore checks that the deprecated Config.LogStore still configures the engine as before.
func TestEarlierLogStore(t *testing.T) {
	for name, tc := range map[string]struct {
		cfg  Config
		want options.RaftLogStore
	}{
		"all fields": {
			Config{LogStore: LogStore{"boltdb", true, 8, true, Verification{true, 1500 * time.Millisecond}}},
			options.RaftLogStore{Backend: "boltdb", DisableLogCache: true, Verification: options.Verification{Enabled: true, Interval: "1.5s"},
				BoltDB: options.BoltDB{NoFreelistSync: true}, WAL: options.WAL{SegmentSizeMB: 8}},
		},
		"defaults": {Config{LogStore: LogStore{Backend: "wal"}}, options.RaftLogStore{}.WithDefaults()},
		"ignored if RaftLogStore is set": {
			Config{LogStore: LogStore{DisableLogCache: true}, RaftLogStore: options.RaftLogStore{Backend: "boltdb"}},
			options.RaftLogStore{Backend: "boltdb"}.WithDefaults(),
		},
	} {
		tc.cfg.setDefaults()
		if diff := cmp.Diff(tc.want, tc.cfg.RaftLogStore); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}
