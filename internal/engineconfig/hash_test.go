// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import "testing"

const everyOption = `
cluster { name = "orders" id = "6f2d1c9e-7a53-4c1e-9a55-0f5b3d1c2e4f" }
node_name = "a"
bind_addr = "127.0.1.1"
stores    = [{path = "/data/1", attrs = ["ssd"]}]
raft_logstore {
  backend           = "boltdb"
  disable_log_cache = true
  verification { enabled = true interval = "30s" }
  boltdb { no_freelist_sync = true }
  wal { segment_size_mb = 32 }
}
wal_failover = "path=/side"
`

// TestHashStays checks that the hash is stable across releases. An agent compares hashes to detect a pending restart,
// so a changed hash would mark every engine for a restart after an agent upgrade. A new option must be omitted from the
// JSON while it is unset.
func TestHashStays(t *testing.T) {
	f, _ := decode(t, everyOption)
	c, err := f.Config()
	if err != nil {
		t.Fatal(err)
	}
	if got, want := c.Hash(), "b841e0307da12e5b"; got != want {
		t.Errorf("hash %s, released versions give %s", got, want)
	}
}

// The hash omits check_update_interval, and an invalid value is ignored.
func TestCheckUpdateIntervalKeepsTheHash(t *testing.T) {
	for value, want := range map[string]string{`"1h"`: "1h", `"0s"`: "0s", `0`: "0", `300`: "", `"soon"`: "", `"-1s"`: "", `[1]`: ""} {
		f, _ := decode(t, everyOption+"check_update_interval = "+value)
		c, err := f.Config()
		if err != nil {
			t.Fatalf("%s: %v", value, err)
		}
		if c.Hash() != "b841e0307da12e5b" || c.CheckUpdateInterval != want {
			t.Errorf("%s: got the hash %s and the interval %q, want %q", value, c.Hash(), c.CheckUpdateInterval, want)
		}
	}
}
