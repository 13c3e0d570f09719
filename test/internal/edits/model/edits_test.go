// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model_test

import (
	"flag"
	"fmt"
	"runtime/debug"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/edits"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/edits/model"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

var (
	first   = flag.Uint64("seed", 1, "the first seed")
	seeds   = flag.Uint64("seeds", 0, "the number of seeds for each shape; 0 runs the short form")
	history = flag.Bool("history", false, "also print the histories that pass")
)

func TestEdits(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // the plugin framework copies its schema for every attribute
	const short, long = 2, 6                          // edits
	if *seeds == 0 {
		// Each of these seeds fails without the named function. Choose them again after a change to the generator.
		run(t, edits.Foreign, edits.Rollouts, 2, short) // plan's checkDeletedFirst
		run(t, edits.SSH, edits.Rollouts, 7, short)     // run's newRollout
		run(t, edits.GCE, edits.Rollouts, 5, short)     // run's maySkip; the widening in planRules of gce/model
	}
	for i := range *seeds {
		for _, shape := range edits.Shapes {
			run(t, shape, edits.Everything, *first+i, long)
		}
	}
}

// TestTour makes the moves that a few seeds would miss.
func TestTour(t *testing.T) {
	if *seeds == 0 {
		t.Skip("requires -seeds, which make test-long SUITE=edits passes")
	}
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	for _, shape := range edits.Shapes {
		t.Run(string(shape), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				story, err := edits.Tour(model.New(t, shape), shape)
				if err != nil {
					t.Error(err)
				}
				if t.Failed() || *history {
					t.Log(story)
				}
			})
		})
	}
}

func run(t *testing.T, shape edits.Shape, scope edits.Scope, seed uint64, length int) {
	t.Helper()
	t.Run(fmt.Sprintf("%s/%d", shape, seed), func(t *testing.T) {
		virtual.Test(t, func(t *testing.T) {
			story, err := edits.Run(model.New(t, shape), shape, scope, seed, length)
			if err != nil {
				t.Error(err)
			}
			if t.Failed() || *history {
				t.Logf("go test ./test/internal/edits/model -run '%s$' -seed %d -seeds %d\n%s", t.Name(), seed, min(*seeds, 1), story)
			}
		})
	})
}
