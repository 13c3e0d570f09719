// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package rate

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestMeasure(t *testing.T) {
	dir := t.TempDir()
	r, err := Measure(t.Context(), dir, Options{Time: 20 * time.Millisecond, Bytes: 3 << 20})
	if errors.Is(err, unix.EOPNOTSUPP) {
		t.Skip("the temporary directory does not support O_TMPFILE: ", err)
	}
	if err != nil || r.IOPS <= 0 || r.Bandwidth <= 0 {
		t.Errorf("%+v, %v", r, err)
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) > 0 {
		t.Errorf("left behind: %v, %v", entries, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Measure(ctx, dir, Options{}); !errors.Is(err, context.Canceled) {
		t.Errorf("%v, want context.Canceled", err)
	}
	if _, err := Measure(t.Context(), filepath.Join(dir, "none"), Options{}); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("%v, want os.ErrNotExist", err)
	}
}

// A large file does not prolong the measurement of a slow disk, because filling the file has a time limit too. Without
// that limit, the test fails with 64 writes.
func TestSlowDisk(t *testing.T) {
	dir := t.TempDir()
	f, err := open(dir)
	if err != nil {
		t.Skip("the temporary directory does not support O_TMPFILE: ", err)
	}
	defer func() { _ = f.Close() }() // an unnamed temporary file
	size, err := allocate(f, 64<<20)
	if errors.Is(err, ErrNoRoom) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	got, err := writes(t.Context(), f, make([]byte, largeWrite), size, 1, true) // every disk exceeds a limit of 1 ns
	if err != nil || got.n != 1 {
		t.Errorf("%d writes, %v", got.n, err)
	}
}

func TestJudge(t *testing.T) {
	data := Rate{IOPS: 5000, Bandwidth: 200e6}
	for _, tc := range []struct {
		side   Rate
		enough bool
		why    string
	}{
		{Rate{500, 20e6}, true, "the side disk sustains 500 writes and 20.0 MB per second, the data disk 5000 and 200.0 MB: a tenth is enough"},
		{Rate{499, 300e6}, false, "the side disk sustains 499 writes per second, the data disk 5000: after a failover, the log would run at less than a tenth of its speed"},
		{Rate{9000, 19e6}, false, "the side disk sustains 19.0 MB per second, the data disk 200.0 MB: after a failover, the log would run at less than a tenth of its speed"},
	} {
		if v := Judge(data, tc.side); v.Enough != tc.enough || v.Why != tc.why {
			t.Errorf("%+v: %v, %s", tc.side, v.Enough, v.Why)
		}
	}
}
