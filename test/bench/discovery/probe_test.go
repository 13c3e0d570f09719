// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func TestMain(m *testing.M) {
	runProbeIfRequested()
	os.Exit(m.Run())
}

func TestSlowWritesDoNotAddUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const each = 250 * time.Millisecond
		r, err := writeSteadily(t.Context(), time.Minute, func(ctx context.Context) error { return sleep(ctx, each) }, func() { time.Sleep(12 * time.Second) })
		if err != nil || r.Slowest != each || len(r.Errors) > 0 {
			t.Errorf("got %+v, %v, want %v as the slowest write", r, err, each)
		}
	})
}
