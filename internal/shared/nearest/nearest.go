// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package nearest suggests a correction for a mistyped name.
package nearest

import "strings"

// maxDistance is the maximum edit distance of a suggestion.
const maxDistance = 2

// Of returns the known name that is closest to name, or "" if no name is close enough. In a tie, the first name wins.
func Of(name string, known []string) string {
	best, least := "", maxDistance+1
	for _, k := range known {
		if d := distance(strings.ToLower(name), k); d < least && d < len(k) {
			best, least = k, d
		}
	}
	return best
}

// distance returns the number of insertions, deletions, substitutions and transpositions of adjacent letters that turn
// a into b.
func distance(a, b string) int {
	before := make([]int, len(b)+1) // the row before the current one
	row := make([]int, len(b)+1)    // distances from the processed prefix of a to each prefix of b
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
