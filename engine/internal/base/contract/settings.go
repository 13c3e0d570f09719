// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package contract

import (
	"maps"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// SettingsOf converts the state machine's settings to their API form.
func SettingsOf(s kv.Settings, defaults map[string]string) api.Settings {
	return api.Settings{
		Settings: s.Effective(defaults),
		Set:      append([]string{}, slices.Sorted(maps.Keys(s.Set))...),
		Index:    s.Index,
	}
}
