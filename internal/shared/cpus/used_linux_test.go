// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cpus

import (
	"syscall"
	"testing"
	"time"
)

func TestUsedIsTheTimeOfTheProcess(t *testing.T) {
	m := newMeter(filesOf(nil), 1)
	before := m.Used()
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		t.Fatal(err)
	}
	after := m.Used()
	const rounding = 2 * time.Microsecond
	want := time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	if want < before-rounding || want > after {
		t.Errorf("got %v and then %v, but the process had used %v in between", before, after, want)
	}
}
