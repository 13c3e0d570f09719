// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package plural formats quantities for messages.
package plural

import "strconv"

// Count returns n followed by a noun whose plural ends in s, as in "1 voter" and "3 voters".
func Count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return strconv.Itoa(n) + " " + noun
}
