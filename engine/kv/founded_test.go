// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// Level 9 extends the level record of a snapshot. The golden file for level 8 was written by the last version whose latest
// level was 8, from the same commands.
func TestGoldenFoundedLevel(t *testing.T) {
	m := New()
	apply(t, m, Command{Op: OpLevel, Index: formatlevel.V9}, Command{Op: OpPut, Key: "k", Value: []byte("v")},
		Command{Op: OpSettings, Settings: map[string]*string{settings.ACL: new("true")}},
		NewSession(&Session{ID: "s", TTLValue: time.Minute}), StartIdleSessions(), AdvanceIdle(time.Second))
	golden(t, "snapshot.level9.golden", snapshotOf(t, m))

	for level, founded := range map[uint64]uint64{formatlevel.V8: 0, formatlevel.V9: formatlevel.V9} {
		data, err := os.ReadFile(fmt.Sprintf("testdata/snapshot.level%d.golden", level))
		if err != nil {
			t.Fatal(err)
		}
		m := New()
		if err := m.Restore(bytes.NewReader(data)); err != nil {
			t.Fatalf("level %d: %v", level, err)
		}
		if m.Level() != level || !bytes.Equal(snapshotOf(t, m), data) {
			t.Errorf("level %d: restored at level %d, or written differently, which an older version could not read", level, m.Level())
		}
		apply(t, m, Command{Op: OpLevel, Index: formatlevel.V9})
		m = throughSnapshot(t, m)
		if idle, _ := m.IdleTimers().Session("s"); idle != time.Second || contents(m) != "k=v " {
			t.Errorf("level %d: the session is idle for %v, and the keys are %q", level, idle, contents(m))
		}
		if s := m.Settings(); s.Founded != founded || !s.Enabled(settings.ACL) {
			t.Errorf("level %d: the settings are %+v", level, s)
		}
	}
}

func snapshotOf(t *testing.T, m *StateMachine) []byte {
	t.Helper()
	var b bytes.Buffer
	if _, err := m.Snapshot().WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}
