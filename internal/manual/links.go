// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"path"
	"regexp"
	"strings"
)

const (
	repository = "holdfastdb/terraform-provider-holdfast"
	onMain     = "https://github.com/" + repository + "/blob/main/"
)

var link = regexp.MustCompile(`\]\(([^)\s#]+)`)

// rewriteLinks replaces the address in each of a page's links to a file of the repository, and keeps the anchor. replace
// gets the file's path from the root, and the address as it is written.
func rewriteLinks(page, text string, replace func(file, address string) string) string {
	return link.ReplaceAllStringFunc(text, func(match string) string {
		address := strings.TrimPrefix(match, "](")
		if file, ok := strings.CutPrefix(address, onMain); ok {
			return "](" + replace(file, address)
		}
		if strings.Contains(address, ":") {
			return match
		}
		return "](" + replace(path.Join(path.Dir(page), address), address)
	})
}

func isImage(file string) bool { return path.Ext(file) == ".svg" || path.Ext(file) == ".png" }

// onGitHub returns the address of a file in a branch or tag.
func onGitHub(ref, file string) string {
	if isImage(file) {
		return "https://raw.githubusercontent.com/" + path.Join(repository, ref, file)
	}
	return "https://github.com/" + path.Join(repository, "blob", ref, file)
}
