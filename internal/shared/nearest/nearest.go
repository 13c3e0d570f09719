// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package nearest finds what may have been meant by a mistyped name.
package nearest

import "strings"

// bound is how many letters a mistyped name may differ in.
const bound = 2

// Of returns the known name that is nearest to name; "" where none is near. Of several it is the first.
func Of(name string, known []string) string {
	best, least := "", bound+1
	for _, k := range known {
		if d := distance(strings.ToLower(name), k); d < least && d < len(k) {
			best, least = k, d
		}
	}
	return best
}

// distance is how many letters have to be put in, left out, replaced or exchanged with the next one to make b of a.
func distance(a, b string) int {
	before := make([]int, len(b)+1) // the row before the last
	row := make([]int, len(b)+1)    // of the part of a that was looked at, to each beginning of b
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		next := make([]int, len(b)+1)
		next[0] = i + 1
		for j := range len(b) {
			change := row[j]
			if a[i] != b[j] {
				change++
			}
			next[j+1] = min(change, row[j+1]+1, next[j]+1)
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				next[j+1] = min(next[j+1], before[j-1]+1)
			}
		}
		before, row = row, next
	}
	return row[len(b)]
}
