// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// TestQuarantineByOlderVersion checks that a quarantine is lifted only if the version that recorded it could not have
// applied the log.
func TestQuarantineByOlderVersion(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		name := c.Follower("default")
		if _, err := c.Node(name).Apply(t.Context(), "default", kv.Command{Op: kv.OpLevel, Index: kv.LatestLevel()}); err != nil {
			t.Fatal(err)
		}
		c.hashEvery("10ms")
		c.awaitEqualHashes()
		marker := c.partition(name).StateHash.Index
		for _, tc := range []struct {
			name   string
			index  uint64
			author string
			stays  bool
		}{
			{"0.2.0 before the level was raised", 2, "", true},
			{"this version", marker, fmt.Sprintf(`, "supported_level": %d`, kv.LatestLevel()), true},
			{"0.2.0 after the level was raised", marker, "", false},
		} {
			c.Stop(name)
			record := fmt.Sprintf(`{"version": 1, "own": {"index": %d, "hash": "1"}, "majority": {"index": %[1]d, "hash": "2"}%s}`, tc.index, tc.author)
			if err := os.WriteFile(filepath.Join(c.Config(name).Stores[0].Path, "raft", "default", "diverged.json"), []byte(record), 0o600); err != nil {
				t.Fatal(err)
			}
			c.Start(name)
			if p := c.partition(name); p.Quarantined() != tc.stays {
				t.Errorf("a record of %s: quarantined is %t", tc.name, !tc.stays)
			}
		}
		c.awaitEqualHashes()

		// A real difference is found again, and its record is not mistaken for one of 0.2.0.
		c.corruptMemory(name, "default")
		c.hashEvery("10ms")
		c.awaitHash(name, 0, "its quarantine", isQuarantined)
		c.Stop(name)
		c.Start(name)
		if p := c.partition(name); !p.Quarantined() {
			t.Error("a restart lifted a quarantine of this version")
		}
	})
}
