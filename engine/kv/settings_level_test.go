// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"errors"
	"strings"
	"testing"
)

// TestSettingNeedsLevel checks that a setting is unknown below its level. The error text is replicated state, so it
// must match that of a server that does not know the setting. The test fails if the text lists all settings.
func TestSettingNeedsLevel(t *testing.T) {
	value := "0s"
	change := map[string]*string{SettingHedge: &value}
	_, err := Settings{}.change(change, 1, 3)
	if !errors.Is(err, ErrUnknownSetting) || !strings.HasSuffix(err.Error(), "the settings are storage.max_sync_duration, storage.wal_failover.unhealthy_op_threshold") {
		t.Errorf("at level 3: %v", err)
	}
	if s, err := (Settings{}).change(change, 1, 4); err != nil || s.Set[SettingHedge] != value {
		t.Errorf("at level 4: %+v, %v", s, err)
	}
}
