// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package build

import (
	"bytes"
	"debug/buildinfo"
	"os"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// stamp makes the version readable from a binary's file, which may be for another platform. Go's build information does
// not help, because -trimpath omits the linker's flags from it. A release sets the stamp with -X.
var stamp = "holdfast-version:" + development + ";"

var stampRE = lazyregexp.New(`holdfast-version:([0-9A-Za-z.+-]{1,64});`)

// VersionOf returns the version of the binary at path without running it, or "" if it is not recognized.
func VersionOf(path string) string {
	content, err := os.ReadFile(path)
	if err != nil {
		return ""
	}
	return VersionIn(content)
}

// VersionIn is VersionOf for the content of a binary.
func VersionIn(content []byte) string {
	linked, found := stamped(content)
	if !found {
		return ""
	}
	info, err := buildinfo.Read(bytes.NewReader(content))
	if err != nil {
		return choose(linked, "")
	}
	return choose(linked, info.Main.Version)
}

// stamped returns the version in a stamp that the linker has set. found is also true for the default stamp.
func stamped(content []byte) (linked string, found bool) {
	for _, match := range stampRE.Compiled().FindAllSubmatch(content, -1) {
		found = true
		if version := string(match[1]); version != development {
			linked = version
		}
	}
	return linked, found
}

// SameVersion reports whether two versions are known and equal. A release that is built from an untagged commit calls
// itself VERSION-dev, so that suffix is ignored.
func SameVersion(a, b string) bool {
	return a != "" && strings.TrimSuffix(a, "-dev") == strings.TrimSuffix(b, "-dev")
}

// Releases reports whether a binary of the given version is the release of a development build.
func Releases(version, developmentBuild string) bool { return developmentBuild == version+"-dev" }
