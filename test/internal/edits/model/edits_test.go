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
	seeds   = flag.Uint64("seeds", 1, "the number of seeds for each shape")
	history = flag.Bool("history", false, "also print the histories that pass")
)

const editsPerSeed = 6

func TestEdits(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // the plugin framework copies its schema for every attribute
	for seed := *first; seed < *first+*seeds; seed++ {
		for _, shape := range edits.Shapes {
			t.Run(fmt.Sprintf("%s/%d", shape, seed), func(t *testing.T) {
				virtual.Test(t, func(t *testing.T) {
					story, err := edits.Run(model.New(t, shape), shape, seed, editsPerSeed)
					if err != nil {
						t.Error(err)
					}
					if t.Failed() || *history {
						t.Logf("go test ./test/internal/edits/model -run TestEdits/%s -seed %d -seeds 1\n%s", shape, seed, story)
					}
				})
			})
		}
	}
}
