// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build long

package soak

import (
	"flag"
	"fmt"
	"math"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/watchcheck"
)

// roundTime exceeds the time for which an unread view is kept, and with it the lifetimes of idle connections,
// blocking queries and deferred outputs.
const roundTime = 21 * time.Minute

// A scale is the fraction of each bound that one round covers.
type scale float64

func (s scale) of(count int) int { return int(math.Ceil(float64(s) * float64(count))) }

var scaleFlag = flag.Float64("scale", 1, "the fraction of each bound that one round covers, such as 0.05")

func scaleOf(t *testing.T) scale {
	t.Helper()
	if *scaleFlag <= 0 {
		t.Fatalf("-scale %v: use a positive number, such as 1 or 0.05", *scaleFlag)
	}
	return scale(*scaleFlag)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestAgedCluster covers the bounds in counts and in time, and then checks every blocking route. It fails if the sink of metrics
// keeps a series for each name of an event.
func TestAgedCluster(t *testing.T) {
	s := scaleOf(t)
	runtime.MemProfileRate = 32 << 10 // the default is too coarse for a growth of a few megabytes
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t)
		age(t, s, func() {
			w.run(s, slices.Concat(bulk, connecting))
			time.Sleep(max(time.Duration(float64(s)*float64(roundTime)), longestTTL))
		}, heap, goroutines, series, diskUse(w.dir))
		time.Sleep(longestTTL) // expiries would be writes during the check
		report, err := watchcheck.Run(t.Context(), watchcheck.Config{
			Nodes: []watchcheck.Node{{Name: "a", URL: w.server, Client: w.http}, {Name: "web", URL: w.client, Client: w.http}},
			Token: rootToken, Seed: 1, Steps: 40, Wait: 2 * time.Second, Restores: true,
		})
		must(t, err)
		if report.Changed["/v1/kv/@/?recurse"] == 0 {
			t.Errorf("no change has affected %q", report.Unaffected())
		}
	})
}

// TestSockets repeats whatever opens connections or files in real time, because virtual time has no sockets.
func TestSockets(t *testing.T) {
	s := scaleOf(t)
	w := newWorld(t)
	age(t, s, func() {
		w.run(s, connecting)
		time.Sleep(5 * time.Second) // so that the first rounds span the time for which idle connections are kept
	}, descriptors)
}

// TestStateMachine covers the bounds of the results that are kept for retries, which would take a cluster hours. In each round,
// 65,536 processes write once and exit, and another one writes a million times without ever acknowledging a result.
func TestStateMachine(t *testing.T) {
	s := scaleOf(t)
	m := kv.New()
	batch := []kv.Command{{Op: kv.OpLevel, Index: kv.LatestLevel()}}
	var writes, seq uint64
	write := func(id kv.ID) {
		writes++
		batch = append(batch, kv.Command{ID: id, Op: kv.OpPut, Key: "k", Value: fmt.Append(nil, writes)})
		if len(batch) == 256 {
			_, err := m.Apply(kv.AppendBatch(nil, batch...))
			must(t, err)
			batch = batch[:0]
		}
	}
	age(t, s, func() {
		for range s.of(1 << 16) {
			write(kv.ID{Origin: 2 + writes, Seq: 1, Floor: 1})
		}
		for range s.of(1_000_000) {
			seq++
			write(kv.ID{Origin: 1, Seq: seq, Floor: 1})
		}
	}, heap)
	if m.Index() < seq {
		t.Errorf("the index is %d after %d writes", m.Index(), writes)
	}
}
