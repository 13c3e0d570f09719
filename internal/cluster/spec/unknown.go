// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package spec

import (
	"slices"
	"strings"
)

// Unknown lists the attributes of a configuration whose values are not known until the apply, as paths such as
// nodes.a.address.
type Unknown []string

// Any reports whether one of the patterns names a value that is unknown, has an unknown part, or is part of an unknown
// value. In a pattern, * matches every key, and a final # stands for the presence and the keys of a value.
func (u Unknown) Any(patterns ...string) bool { return len(u.Matching(patterns...)) > 0 }

// Matching returns the paths for which Any is true.
func (u Unknown) Matching(patterns ...string) Unknown {
	return slices.DeleteFunc(slices.Clone(u), func(path string) bool {
		return !slices.ContainsFunc(patterns, func(pattern string) bool { return overlaps(pattern, path) })
	})
}

func overlaps(pattern, path string) bool {
	wanted := strings.Split(pattern, ".")
	steps := strings.Split(path, ".")
	for i := range min(len(wanted), len(steps)) {
		if wanted[i] != steps[i] && wanted[i] != "*" {
			return pattern == "" || path == "" // the whole configuration
		}
	}
	return true
}
