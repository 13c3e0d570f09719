// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"
)

func TestDelayIsNoClockSkew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay = 8 * time.Second
		for skew, want := range map[time.Duration]time.Duration{0: 0, time.Hour: time.Hour, -time.Hour: -time.Hour + delay} {
			other := &Mux{timeOfDay: func() time.Time { return time.Now().Add(-skew) }}
			sent, response := time.Now(), other.clockReport("a")
			time.Sleep(delay)
			got, err := (&Mux{timeOfDay: time.Now}).compareClock(bytes.NewReader(response[1:]), sent)
			if err != nil || got != want {
				t.Errorf("%v ahead: got %v, %v", skew, got, err)
			}
		}
	})
}
