// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// A mutation removes one safety mechanism, by replacing text in one file.
type mutation struct {
	name      string
	guarantee string // a heading of docs/design/guarantees.md
	removes   string
	file      string // relative to the module's root
	from      string // occurs in the file exactly once
	to        string
}

// source returns the file's text without the mechanism.
func (m mutation) source() (string, error) {
	original, err := os.ReadFile(m.file)
	if err != nil {
		return "", err
	}
	count := strings.Count(string(original), m.from)
	if count != 1 {
		return "", fmt.Errorf("%s contains %q %d times instead of once: change test/internal/mutations/list.go so that it removes %s",
			m.file, m.from, count, m.removes)
	}
	return strings.Replace(string(original), m.from, m.to, 1), nil
}

// named returns the mutations with the given names, or all if there are no names.
func named(names []string) ([]mutation, error) {
	if len(names) == 0 {
		return mutations, nil
	}
	var selected []mutation
	for _, name := range names {
		i := slices.IndexFunc(mutations, func(m mutation) bool { return m.name == name })
		if i < 0 {
			return nil, fmt.Errorf("%q is not a mutation: test/internal/mutations/list.go has their names", name)
		}
		selected = append(selected, mutations[i])
	}
	return selected, nil
}
