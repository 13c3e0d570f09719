// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	link     = regexp.MustCompile(`\]\(([^)\s#]*)(#[^)\s]+)?[^)]*\)`)
	repoPath = regexp.MustCompile("`((?:\\.ci|contributing|docs|engine|examples|hostagent|internal|scripts|templates|test|tools)/[\\w./-]+)`")
	testName = regexp.MustCompile("`(\\w+)\\.((?:Test|Fuzz|Benchmark)\\w+)")
	makes    = regexp.MustCompile("(?m)(?:`|^\\$ )make ([a-z][a-z-]*)")
	target   = regexp.MustCompile(`(?m)^([a-z][a-z -]*):`)
	testFunc = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Benchmark)\w+)\(`)
	fenced   = regexp.MustCompile("(?ms)^```.*?^```")
	heading  = regexp.MustCompile(`(?m)^#+ (.+)$`)
	anchorID = regexp.MustCompile(`<a id="([^"]+)">`)
	notSlug  = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
)

// TestDocuments checks the references in all documents: links and their anchors, repository paths in backquotes, make
// targets, and tests named as `package.Test`. Every page of the manual must be reachable from README.md. The test has been
// seen to fail for a missing link target, heading, path, make target and test, and for a page that no other page links
// to.
func TestDocuments(t *testing.T) {
	tests, targets := testsByPackage(t), makeTargets(t)
	documents := documents(t)
	found := map[string]bool{"README.md": true}
	for todo := []string{"README.md"}; len(todo) > 0; todo = todo[1:] {
		for _, m := range link.FindAllStringSubmatch(documents[todo[0]], -1) {
			if to := linked(todo[0], m[1]); documents[to] != "" && !found[to] {
				found[to] = true
				todo = append(todo, to)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(documents)) {
		text := documents[name]
		if (strings.HasPrefix(name, "docs/") || strings.HasPrefix(name, "contributing/")) && !found[name] {
			t.Errorf("%s is not reachable by links from README.md", name)
		}
		for _, m := range link.FindAllStringSubmatch(text, -1) {
			to := linked(name, m[1])
			if strings.Contains(to, ":") {
				continue // an external URL
			}
			if _, err := os.Stat(to); err != nil {
				t.Errorf("%s points at %s: %v", name, m[1], err)
			} else if page := documents[to]; m[2] != "" && page != "" && !slices.Contains(anchors(page), m[2]) {
				t.Errorf("%s points at %s%s, and there is no such heading", name, m[1], m[2])
			}
		}
		for _, m := range repoPath.FindAllStringSubmatch(text, -1) {
			if _, err := os.Stat(m[1]); err != nil {
				t.Errorf("%s names %s: %v", name, m[1], err)
			}
		}
		for _, m := range makes.FindAllStringSubmatch(text, -1) {
			if !slices.Contains(targets, m[1]) {
				t.Errorf("%s names make %s, which is not a target", name, m[1])
			}
		}
		for _, m := range testName.FindAllStringSubmatch(text, -1) {
			if !tests[m[1]+"."+m[2]] {
				t.Errorf("%s names the test %s.%s, which does not exist", name, m[1], m[2])
			}
		}
	}
}

// onGitHub is the prefix of an absolute link to a file of this repository.
const onGitHub = "https://" + module + "/blob/main/"

// linked returns the file that a link on page refers to. An empty link refers to the page itself.
func linked(page, link string) string {
	if link == "" {
		return page
	}
	if path, ok := strings.CutPrefix(link, onGitHub); ok {
		return path
	}
	return filepath.Join(filepath.Dir(page), link)
}

// anchors returns the link anchors that a page defines.
func anchors(page string) []string {
	var all []string
	for _, m := range heading.FindAllStringSubmatch(fenced.ReplaceAllString(page, ""), -1) {
		all = append(all, "#"+strings.ReplaceAll(notSlug.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-"))
	}
	for _, m := range anchorID.FindAllStringSubmatch(page, -1) {
		all = append(all, "#"+m[1])
	}
	return all
}

// documents returns the repository's Markdown files by path.
func documents(t *testing.T) map[string]string {
	t.Helper()
	pages := map[string]string{}
	walk(t, ".md", func(path, text string) { pages[path] = text })
	if len(pages) == 0 {
		t.Fatal("there are no documents")
	}
	return pages
}

// makeTargets returns the targets of all makefiles.
func makeTargets(t *testing.T) []string {
	t.Helper()
	var all []string
	included, err := filepath.Glob("make/*.mk")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range append(included, "GNUmakefile") {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range target.FindAllSubmatch(b, -1) {
			all = append(all, strings.Fields(string(m[1]))...)
		}
	}
	return all
}

// testsByPackage lists the tests of the module by the last element of their
// package's directory.
func testsByPackage(t *testing.T) map[string]bool {
	t.Helper()
	found := map[string]bool{}
	walk(t, "_test.go", func(path, text string) {
		for _, m := range testFunc.FindAllStringSubmatch(text, -1) {
			found[filepath.Base(filepath.Dir(path))+"."+m[1]] = true
		}
	})
	return found
}

// walk calls read for each file in the repository whose name has the suffix.
func walk(t *testing.T, suffix string, read func(path, text string)) {
	t.Helper()
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != "." && strings.HasPrefix(d.Name(), "."), d.IsDir() && path == "bin":
			return fs.SkipDir
		case d.IsDir() || !strings.HasSuffix(path, suffix):
			return nil
		}
		b, err := os.ReadFile(path)
		if err == nil {
			read(path, string(b))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
