// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package security

// A Difference is a documented case in which Holdfast refuses what Consul allows, or the reverse.
type Difference struct {
	// Row is the first column of its row in docs/reference/consul-differences.md.
	Row string
	// Allowed is the outcome in Holdfast.
	Allowed bool

	applies func(Cell, Attempt) bool
}

// Differences are all exceptions from the rules of [Judge].
var Differences = []Difference{}
