// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

// EffectiveKeys returns the configuration keys that have an effect.
func EffectiveKeys() []string { return table().obeyed }

// Aliases returns the former names of keys, with their current names.
func Aliases() map[string]string { return table().current }
