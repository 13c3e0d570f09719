// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package options

import (
	"net/url"
	"path"
	"strings"
)

// RestoreSource selects backups at a destination.
type RestoreSource struct {
	// Destination is in the form of Backup.Destination, and Kind is its scheme.
	Destination, Kind string
	// Prefix is what the names of the selected archives start with; empty for all.
	Prefix string
}

// IsRestoreSource reports whether a value of restore_from is a URL, as opposed to the path of a file.
func IsRestoreSource(s string) bool { return strings.Contains(s, "://") }

// ParseRestoreSource parses a destination, optionally followed by the name of an archive or by a prefix and "*".
func ParseRestoreSource(s string) (RestoreSource, *Error) {
	src := RestoreSource{Destination: s}
	if u, err := url.Parse(s); err == nil {
		if dir, name := path.Split(u.Path); strings.HasSuffix(name, ".snap") || strings.HasSuffix(name, ".snap.age") || strings.HasSuffix(name, "*") {
			u.Path, u.RawPath = dir, ""
			src.Destination, src.Prefix = u.String(), strings.TrimSuffix(name, "*")
		}
	}
	d, refused := ParseDestination(src.Destination)
	if refused != nil {
		return RestoreSource{}, refused
	}
	src.Kind = d.Kind
	return src, nil
}
