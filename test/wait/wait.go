// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package wait polls in tests for conditions outside the test process, such as on machines or in other processes.
package wait

import (
	"testing"
	"time"
)

// Within polls the condition yes until it returns true, and fails the test if that takes longer than the duration bound. On
// timeout, it logs the strings that the arguments why point to. The condition may update them to explain the failure.
func Within(t *testing.T, bound time.Duration, what string, yes func() bool, why ...*string) {
	t.Helper()
	began := time.Now()
	tick := time.NewTicker(300 * time.Millisecond)
	defer tick.Stop()
	for !yes() {
		if time.Since(began) > bound {
			for _, w := range why {
				t.Log(*w)
			}
			t.Fatalf("%s: timed out after %s", what, bound)
		}
		<-tick.C
	}
	t.Logf("%s: after %s", what, time.Since(began).Round(100*time.Millisecond))
}
