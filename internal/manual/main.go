// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Manual prepares the Markdown for the two places that have only a part of the repository: the site and the provider
// registries. The pages have relative links, which work in a clone. A link to a file that the place lacks becomes an
// address on GitHub.
//
// Run it in the root of the repository:
//
//	manual site DIRECTORY    writes the sources of the site, for mdBook
//	manual pin TAG           rewrites the guides in place, for the commit of a release
package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// files has the contents of files by their paths, with slashes.
type files map[string]string

var errUsage = errors.New("usage: manual site DIRECTORY, or manual pin TAG")

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "Error:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 2 || args[1] == "" {
		return errUsage
	}
	switch args[0] {
	case "site":
		sources, err := siteSources(os.DirFS("."))
		if err != nil {
			return err
		}
		return sources.write(args[1])
	case "pin":
		guides, err := pinnedGuides(os.DirFS("."), args[1])
		if err != nil {
			return err
		}
		return guides.write(".")
	}
	return errUsage
}

func (f files) write(dir string) error {
	for name, text := range f {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}
