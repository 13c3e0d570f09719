// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"io/fs"
	"regexp"
	"slices"
	"strings"
)

// contentsPage lists the pages of the site, in the format of mdBook's SUMMARY.md.
const contentsPage = "docs/README.md"

var frontMatter = regexp.MustCompile(`(?s)^---\n.*?\n---\n+`)

// siteSources returns the table of contents, its pages and their images. The files keep their paths.
func siteSources(tree fs.FS) (files, error) {
	contents, err := fs.ReadFile(tree, contentsPage)
	if err != nil {
		return nil, err
	}
	var pages, images []string
	sources := files{}
	sources["SUMMARY.md"] = rewriteLinks(contentsPage, string(contents), func(file, _ string) string {
		pages = append(pages, file)
		return file
	})
	for _, page := range pages {
		text, err := fs.ReadFile(tree, page)
		if err != nil {
			return nil, err
		}
		root := strings.Repeat("../", strings.Count(page, "/"))
		body := frontMatter.ReplaceAllString(string(text), "")
		sources[page] = rewriteLinks(page, body, func(file, _ string) string {
			switch {
			case isImage(file):
				images = append(images, file)
			case file == contentsPage:
				return root + "toc.html" // mdBook's own page for it
			case !slices.Contains(pages, file):
				return onGitHub("main", file)
			}
			return root + file
		})
	}
	for _, name := range images {
		image, err := fs.ReadFile(tree, name)
		if err != nil {
			return nil, err
		}
		sources[name] = string(image)
	}
	return sources, nil
}
