// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

// The keys that can be obeyed, and their other spellings.
var (
	EffectiveKeys = effectiveKeys
	Aliases       = aliases
)
