// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package delay

import (
	"testing"
	"time"
)

func TestLine(t *testing.T) {
	delivered := make(chan string, 3)
	l, err := New(func(s string) { delivered <- s })
	if err != nil {
		t.Fatal(err)
	}
	const wait = 5 * time.Millisecond
	start := time.Now()
	l.Put("first", wait)
	l.Put("second", 0)
	l.Put("never", time.Hour)
	for _, want := range []string{"first", "second"} {
		if got := <-delivered; got != want || time.Since(start) < wait {
			t.Errorf("got %q after %v, want %q after at least %v", got, time.Since(start), want, wait)
		}
	}
	l.Close()
	if len(delivered) > 0 {
		t.Errorf("Close delivered %q", <-delivered)
	}
}
