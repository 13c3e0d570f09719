// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package sample decides how much of a sweep runs. A sweep is a test with more cases than fit into a night.
//
// HOLDFAST_SWEEP selects the extent, and HOLDFAST_SAMPLE seeds the sample. The seed is the UTC date by default, so
// every night tries other cases, and a failure can be repeated.
package sample

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"
)

// Extent is a value of HOLDFAST_SWEEP.
type Extent string

const (
	// Default leaves the choice of cases to the test.
	Default Extent = ""
	// Sample selects the cases that the seed draws.
	Sample Extent = "sample"
	// All selects every case.
	All Extent = "all"
)

// Sweep is what the environment requests.
type Sweep struct {
	Extent Extent
	Seed   uint64
}

// FromEnv reads the two variables. Call it outside a synctest bubble, where the date is real.
func FromEnv() (Sweep, error) {
	return parse(os.Getenv("HOLDFAST_SWEEP"), os.Getenv("HOLDFAST_SAMPLE"), time.Now())
}

// Read is FromEnv for a test. It logs the variables that repeat the run.
func Read(t testing.TB) Sweep {
	t.Helper()
	sweep, err := FromEnv()
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("to repeat: %s", sweep)
	return sweep
}

func parse(extent, seed string, now time.Time) (Sweep, error) {
	if !slices.Contains([]Extent{Default, Sample, All}, Extent(extent)) {
		return Sweep{}, fmt.Errorf("HOLDFAST_SWEEP is %q, but must be %s, %s or empty", extent, Sample, All)
	}
	if seed == "" {
		seed = now.UTC().Format("20060102")
	}
	number, err := strconv.ParseUint(seed, 10, 64)
	if err != nil {
		return Sweep{}, fmt.Errorf("HOLDFAST_SAMPLE must be a number, such as 20270101: %w", err)
	}
	return Sweep{Extent: Extent(extent), Seed: number}, nil
}

// String returns the variables that select the same cases again.
func (s Sweep) String() string {
	return fmt.Sprintf("HOLDFAST_SWEEP=%s HOLDFAST_SAMPLE=%d", s.Extent, s.Seed)
}

// Draw returns at most n of the cases, in their order, if the extent is Sample. Otherwise it returns all of them.
func Draw[T any](s Sweep, n int, cases []T) []T {
	if s.Extent != Sample || n >= len(cases) {
		return cases
	}
	random := rand.New(rand.NewPCG(s.Seed, 0))
	positions := random.Perm(len(cases))[:n]
	slices.Sort(positions)
	drawn := make([]T, 0, n)
	for _, position := range positions {
		drawn = append(drawn, cases[position])
	}
	return drawn
}
