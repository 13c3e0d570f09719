// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/sample"
)

// These are the reasons why a mutation does not count as caught.
var (
	errSurvived = errors.New("it survived")
	errBuild    = errors.New("a package does not compile")
	errBroken   = errors.New("a test also fails without the mutation")
)

// A tier describes how a tier of make/test.mk tests its packages.
type tier struct {
	name        string
	packages    []string // import paths
	tags        string
	short       bool
	sweep       sample.Extent
	needsBinary bool          // some of its tests run HOLDFAST_BINARY
	timeout     time.Duration // for one package
}

// A catch is a test that fails with a mutation, and passes without it.
type catch struct {
	tier string
	test string
}

// A search looks for the first test that catches a mutation.
type search struct {
	goCommand string
	graph     graph
	tiers     []tier
	reach     int // the number of packages to try in each tier; 0 means all
}

// run writes the output of all commands to log.
func (s search) run(m mutation, log io.Writer) (catch, error) {
	dir, err := os.MkdirTemp("", "holdfast-mutation-")
	if err != nil {
		return catch{}, err
	}
	defer os.RemoveAll(dir)
	original := variant{goCommand: s.goCommand, dir: dir, log: log}
	mutant := original
	if err := mutant.mutate(m); err != nil {
		return catch{}, err
	}
	var tried []string
	for _, t := range s.tiers {
		dependents := s.graph.dependents(m.file, t.packages)
		nearest := dependents
		if s.reach > 0 && s.reach < len(dependents) {
			nearest = dependents[:s.reach]
		}
		for _, importPath := range nearest {
			result, err := mutant.test(t, importPath, ".")
			if err != nil {
				return catch{}, err
			}
			if result.failed {
				return s.confirm(&original, t, importPath, result.test)
			}
		}
		tried = append(tried, fmt.Sprintf("%d of %d packages of the %s tier", len(nearest), len(dependents), t.name))
	}
	return catch{}, fmt.Errorf("%w %s", errSurvived, strings.Join(tried, ", "))
}

// confirm runs a failed test without the mutation. If no test is named, it runs the whole package.
func (s search) confirm(original *variant, t tier, importPath, test string) (catch, error) {
	control, err := original.test(t, importPath, "^"+cmp.Or(test, ".*")+"$")
	if err != nil {
		return catch{}, err
	}
	name := strings.TrimPrefix(importPath, s.graph.module+"/") + " " + cmp.Or(test, "(a crash or a timeout)")
	if control.failed {
		return catch{}, fmt.Errorf("%w: %s", errBroken, name)
	}
	return catch{tier: t.name, test: name}, nil
}
