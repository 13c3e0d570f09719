// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"errors"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// TestSettingNeedsLevel checks that a setting is unknown below its level. The error text is replicated state, so it
// must match that of a server that does not know the setting. The test fails if the text lists all settings.
func TestSettingNeedsLevel(t *testing.T) {
	value := "0s"
	change := map[string]*string{settings.Hedge: &value}
	_, err := Settings{}.change(change, 1, 3)
	if !errors.Is(err, ErrUnknownSetting) || !strings.HasSuffix(err.Error(), "the settings are storage.max_sync_duration, storage.wal_failover.unhealthy_op_threshold") {
		t.Errorf("at level 3: %v", err)
	}
	if s, err := (Settings{}).change(change, 1, 4); err != nil || s.Set[settings.Hedge] != value {
		t.Errorf("at level 4: %+v, %v", s, err)
	}
}

// Below level 15, the new value gets the refusal of release 0.4.0, byte for byte.
func TestExitIfBlockedNeedsLevel15(t *testing.T) {
	change := Command{Op: OpSettings, Settings: map[string]*string{settings.MaxSyncExit: new(settings.ExitIfBlocked)}}
	_, err := Settings{}.change(change.Settings, 1, formatlevel.V14)
	if want := `setting "storage.max_sync_exit": "if-blocked" is neither "always" nor "if-quorum"`; err == nil || err.Error() != want {
		t.Errorf("at level 14: %v", err)
	}
	for _, founded := range []uint64{formatlevel.V14, formatlevel.V15} {
		m := New()
		apply(t, m, Command{Op: OpLevel, Index: founded}, Command{Op: OpLevel, Index: formatlevel.V15})
		if got := throughSnapshot(t, m).Settings().Value(settings.MaxSyncExit); got != settings.ExitIfBlocked {
			t.Errorf("a cluster that was founded at level %d has the default %s", founded, got)
		}
		apply(t, m, change)
		if got := m.Settings().Set[settings.MaxSyncExit]; got != settings.ExitIfBlocked {
			t.Errorf("a cluster that was founded at level %d has stored %q", founded, got)
		}
	}
}
