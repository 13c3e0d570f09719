// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"strings"

	"golang.org/x/mod/semver"
)

// tagsFor returns the tags that a version gets in a repository with the published tags. The first is its own. MAJOR.MINOR and
// latest follow, unless it is a prerelease or they belong to a higher version.
func tagsFor(version string, published []string) []string {
	tags := []string{strings.ReplaceAll(version, "+", "_")} // a tag cannot contain a plus sign
	own := "v" + version
	if !isStable(own) {
		return tags
	}
	highestOfLine, highest := true, true
	for _, tag := range published {
		other := "v" + strings.ReplaceAll(tag, "_", "+")
		if !isStable(other) || semver.Compare(other, own) <= 0 {
			continue
		}
		highest = false
		if semver.MajorMinor(other) == semver.MajorMinor(own) {
			highestOfLine = false
		}
	}
	if highestOfLine {
		tags = append(tags, strings.TrimPrefix(semver.MajorMinor(own), "v"))
	}
	if highest {
		tags = append(tags, "latest")
	}
	return tags
}

// variantTags is tagsFor among the tags with a suffix. Without one, the tags of other variants count as prereleases.
func variantTags(version, suffix string, published []string) []string {
	var own []string
	for _, tag := range published {
		if bare, ok := strings.CutSuffix(tag, suffix); ok {
			own = append(own, bare)
		}
	}
	tags := tagsFor(version, own)
	for i := range tags {
		tags[i] += suffix
	}
	return tags
}

func isStable(version string) bool {
	return semver.IsValid(version) && semver.Prerelease(version) == ""
}
