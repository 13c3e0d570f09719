// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"
)

func TestStrictDefaults(t *testing.T) {
	for _, tc := range []struct {
		name          string
		levels        []uint64
		set           map[string]*string
		want, lenient bool
	}{
		{name: "new cluster", levels: []uint64{Level9}, want: true},
		{name: "new cluster that opts out", levels: []uint64{Level9}, set: map[string]*string{SettingExactRules: new("false")}},
		{name: "upgraded before it had a catalog", levels: []uint64{3, Level9}, want: true},
		{name: "level not raised yet", levels: []uint64{Level7}, lenient: true},
		{name: "upgraded", levels: []uint64{Level7, Level9}, lenient: true},
		{name: "upgraded and opted in", levels: []uint64{Level7, Level9}, set: map[string]*string{SettingExactRules: new("true")}, want: true},
		{name: "upgraded and opted out", levels: []uint64{Level7, Level9}, set: map[string]*string{SettingExactRules: new("false")}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			m := machineOf(t)
			for _, level := range tc.levels {
				apply(t, m, Command{Op: OpLevel, Index: level})
			}
			if rows := m.Settings().Lenient(); slices.ContainsFunc(rows, func(s Setting) bool { return s.Name == SettingExactRules }) {
				t.Errorf("%s is reported although ACLs are disabled", SettingExactRules)
			}
			apply(t, m, Command{Op: OpSettings, Settings: map[string]*string{SettingACL: new("true")}})
			if tc.set != nil {
				apply(t, m, Command{Op: OpSettings, Settings: tc.set})
			}
			for name, s := range map[string]Settings{"applied": m.Settings(), "restored": throughSnapshot(t, m).Settings()} {
				if got := s.Enabled(SettingExactRules); got != tc.want {
					t.Errorf("%s: Enabled is %t, want %t", name, got, tc.want)
				}
				if got := s.Effective(DefaultSettings(false))[SettingExactRules]; got != strconv.FormatBool(tc.want) {
					t.Errorf("%s: the effective value is %s, want %t", name, got, tc.want)
				}
				if got := slices.ContainsFunc(s.Lenient(), func(s Setting) bool { return s.Name == SettingExactRules }); got != tc.lenient {
					t.Errorf("%s: reported as lenient: %t, want %t", name, got, tc.lenient)
				}
			}
		})
	}
}

// Level 9 extends the level record of a snapshot. The golden file for level 8 was written by the last version whose latest
// level was 8, from the same commands.
func TestGoldenFoundedLevel(t *testing.T) {
	m := New()
	apply(t, m, Command{Op: OpLevel, Index: Level9}, Command{Op: OpPut, Key: "k", Value: []byte("v")},
		Command{Op: OpSettings, Settings: map[string]*string{SettingACL: new("true")}},
		NewSession(&Session{ID: "s", TTLValue: time.Minute}), StartIdleSessions(), AdvanceIdle(time.Second))
	golden(t, "snapshot.level9.golden", snapshotOf(t, m))

	for level, founded := range map[uint64]uint64{Level8: 0, Level9: Level9} {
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
		apply(t, m, Command{Op: OpLevel, Index: Level9})
		m = throughSnapshot(t, m)
		if idle, _ := m.IdleTimers().Session("s"); idle != time.Second || contents(m) != "k=v " {
			t.Errorf("level %d: the session is idle for %v, and the keys are %q", level, idle, contents(m))
		}
		if s := m.Settings(); s.Founded != founded || !s.Enabled(SettingACL) || s.Enabled(SettingExactRules) != (founded != 0) {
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
