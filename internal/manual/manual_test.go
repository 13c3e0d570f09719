// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
)

const sampleHeader = "---\npage_title: \"A\"\n---\n\n"

var sample = fstest.MapFS{
	"docs/README.md": {Data: []byte("- [A](guides/a.md)\n- [B](reference/b.md)\n")},
	"docs/guides/a.md": {Data: []byte(sampleHeader +
		"[1](#x) [2](a.md) [3](../reference/b.md#y) ![4](../c.svg) [5](https://example.com)")},
	"docs/reference/b.md": {Data: []byte("[1](../../main.go) [2](" + onMain + "docs/guides/a.md#x)")},
	"docs/c.svg":          {Data: []byte("<svg/>")},
}

func TestSiteSources(t *testing.T) {
	got, err := siteSources(sample)
	if err != nil {
		t.Fatal(err)
	}
	want := files{
		"SUMMARY.md":          "- [A](docs/guides/a.md)\n- [B](docs/reference/b.md)\n",
		"docs/guides/a.md":    "[1](#x) [2](../../docs/guides/a.md) [3](../../docs/reference/b.md#y) ![4](../../docs/c.svg) [5](https://example.com)",
		"docs/reference/b.md": "[1](" + onMain + "main.go) [2](../../docs/guides/a.md#x)",
		"docs/c.svg":          "<svg/>",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// The Release workflow pins the guides again, and fails if that changes them.
func TestPinningTwice(t *testing.T) {
	const page = "docs/guides/a.md"
	want := files{page: sampleHeader + "[1](#x) [2](a.md) [3](https://github.com/" + repository + "/blob/v1.2.3/docs/reference/b.md#y) " +
		"![4](https://raw.githubusercontent.com/" + repository + "/v1.2.3/docs/c.svg) [5](https://example.com)"}
	for _, tree := range []fstest.MapFS{sample, {page: {Data: []byte(want[page])}}} {
		got, err := pinnedGuides(tree, "v1.2.3")
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Error(diff)
		}
	}
}

var checkout = os.DirFS("../..")

// manualPages returns the pages in docs/, except for the table of contents.
func manualPages(t *testing.T) files {
	t.Helper()
	pages := files{}
	err := fs.WalkDir(checkout, "docs", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".md") || name == contentsPage {
			return err
		}
		text, err := fs.ReadFile(checkout, name)
		pages[name] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return pages
}

func TestSiteHasEveryPage(t *testing.T) {
	sources, err := siteSources(checkout)
	if err != nil {
		t.Fatal(err)
	}
	for name := range manualPages(t) {
		if sources[name] == "" {
			t.Errorf("%s does not list %s", contentsPage, name)
		}
	}
}

// TestRegistryPages checks the pages of a release against the Terraform Registry's rules for documentation:
// https://developer.hashicorp.com/terraform/registry/providers/docs. The Registry has no other file of the repository, so a
// relative link to one is broken there. The test has been seen to fail for such a link, and for a missing subcategory.
func TestRegistryPages(t *testing.T) {
	const maxSize = 500_000 // longer pages are truncated
	header := regexp.MustCompile(`^---\npage_title: ".+"\nsubcategory: ".+"\n`)
	guides, err := pinnedGuides(checkout, "v1.2.3")
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range manualPages(t) {
		if !registryPage.MatchString(name) {
			continue
		}
		if pinned, ok := guides[name]; ok {
			text = pinned
		}
		if len(text) > maxSize {
			t.Errorf("%s has %d bytes, and the Registry shows only %d", name, len(text), maxSize)
		}
		if name != "docs/index.md" && !header.MatchString(text) {
			t.Errorf("%s does not start with a page_title and a subcategory: add it to a guide, or else to scripts/docs.sh", name)
		}
		rewriteLinks(name, text, func(file, address string) string {
			if !strings.Contains(address, ":") && name == "docs/index.md" {
				t.Errorf("the front page has the relative link %s, which the Registry resolves one level too high", address)
			}
			if !strings.Contains(address, ":") && !registryPage.MatchString(file) {
				t.Errorf("%s points at %s, which the Registry lacks: use %s%s", name, address, onMain, file)
			}
			return address
		})
	}
}
