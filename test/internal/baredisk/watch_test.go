// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package baredisk

import (
	"context"
	"path/filepath"
	"testing"
	"time"
)

func TestWatch(t *testing.T) {
	dir := t.TempDir()
	ctx, cancel := context.WithCancel(t.Context())
	done, err := Watch(ctx, dir)
	if err != nil {
		t.Fatal(err)
	}
	cancel()
	<-done
	if _, err := Watch(ctx, filepath.Join(dir, "missing")); err == nil {
		t.Error("no error for a missing directory")
	}
	got := summarize([]time.Duration{3, 1, 2})
	if got != (Latency{P50: 2, P99: 2, Worst: 3}) || summarize(nil) != (Latency{}) {
		t.Errorf("%+v", got)
	}
}
