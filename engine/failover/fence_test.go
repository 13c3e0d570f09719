// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"encoding/binary"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// TestOneSlotOfTheFence makes the newest slot of the fence unreadable, long after a hedge whose records are still on
// the side disk. If the slot is corrupt, the other slot has the same value. If a newer version wrote it, Open fails,
// because the other slot may be stale.
//
// It fails if an epoch closes when only one slot has its fence, or if a newer version is treated as corruption: the
// hedge is replayed, and 98 acknowledged entries are lost.
func TestOneSlotOfTheFence(t *testing.T) {
	for name, tc := range map[string]struct {
		at      int64 // offset in the slot
		becomes func(byte) byte
		refused string
	}{
		"a bit flips":          {at: 32, becomes: func(b byte) byte { return b ^ 1 }},
		"the version flips":    {at: 8, becomes: func(b byte) byte { return b ^ 2 }},
		"of a newer version":   {at: 8, becomes: func(byte) byte { return fenceVersion + 1 }, refused: "run the version that wrote it"},
		"of the first version": {at: 8, becomes: func(byte) byte { return 1 }},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, m *machine) {
				m.append(1, 1, "x")
				hang := m.stall.Hang(onData, vfstest.Before)
				m.append(2, 1, "x")
				hang.Release()
				m.until("the end of the hedge", healthy)
				time.Sleep(time.Minute)
				for i := uint64(3); i <= 100; i++ {
					m.append(i, 1, "x")
				}
				m.powerCut(vfstest.LoseAll())

				path := dataDir + "/" + fenceName
				b, err := readFile(m.mem.Open, path)
				if err != nil {
					t.Fatal(err)
				}
				newest := int64(0)
				if binary.LittleEndian.Uint64(b[fenceSlot+16:]) > binary.LittleEndian.Uint64(b[16:]) {
					newest = fenceSlot
				}
				overwrite(t, m.mem, path, newest+tc.at, []byte{tc.becomes(b[newest+tc.at])})
				if tc.refused != "" { // the checksum of a newer version covers that field
					overwrite(t, m.mem, path, newest+12, []byte{^b[newest+12]})
				}

				err = m.open(t.Context())
				if tc.refused != "" {
					if err == nil || !strings.Contains(err.Error(), tc.refused) {
						t.Errorf("it opened: %v", err)
					}
					return
				}
				if err != nil {
					t.Fatal(err)
				}
				if last, _ := m.log.LastIndex(); last != 100 || m.log.Status().Replayed != 0 {
					t.Errorf("the log ends at %d, and 100 were acknowledged; replayed: %d", last, m.log.Status().Replayed)
				}
			})
		})
	}
}
