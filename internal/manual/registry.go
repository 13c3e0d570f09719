// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"io/fs"
	"regexp"
)

// registryPage matches the only files that the provider registries show.
var registryPage = regexp.MustCompile(`^docs/(index|(guides|resources|data-sources|ephemeral-resources)/[^/]+)\.md$`)

// pinnedGuides returns the guides as a release needs them: links that leave the registry lead to the release's tag.
func pinnedGuides(tree fs.FS, tag string) (files, error) {
	const dir = "docs/guides"
	entries, err := fs.ReadDir(tree, dir)
	if err != nil {
		return nil, err
	}
	guides := files{}
	for _, entry := range entries {
		page := dir + "/" + entry.Name()
		text, err := fs.ReadFile(tree, page)
		if err != nil {
			return nil, err
		}
		guides[page] = rewriteLinks(page, string(text), func(file, address string) string {
			if registryPage.MatchString(file) {
				return address
			}
			return onGitHub(tag, file)
		})
	}
	return guides, nil
}
