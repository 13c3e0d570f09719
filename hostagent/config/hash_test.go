// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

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
