// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

// The configuration keys that have an effect, and their aliases.
var (
	EffectiveKeys = effectiveKeys
	Aliases       = aliases
)
