// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package space

import (
	"testing"
	"time"
)

// TestForecast compares an early estimate with the time at which Plan refuses data.
func TestForecast(t *testing.T) {
	for name, perSecond := range map[string]struct{ log, data, others int64 }{
		"new keys":                   {2 * mb, 2 * mb, 0},
		"overwrites":                 {2 * mb, 0, 0},
		"mostly overwrites":          {2 * mb, mb / 2, 0},
		"rows that need more memory": {mb, 4 * mb, 0},
		"another store's journal":    {2 * mb, 0, mb},
	} {
		t.Run(name, func(t *testing.T) {
			u := Usage{Size: Size{10 * gb, 7 * gb}, Snapshot: gb, Data: 3 * gb / 2}
			var f Forecast
			var predicted, actual time.Duration
			for at := -10 * time.Second; at < 10*time.Hour && actual == 0; at += time.Second {
				u.Since += perSecond.log
				u.Data += perSecond.data
				u.Free -= perSecond.others
				if at <= 0 {
					predicted = f.Sample(time.Unix(0, 0).Add(at), u)
				}
				if Plan(u).Full {
					actual = at
				}
			}
			if (predicted - actual).Abs() > 2*time.Second {
				t.Errorf("the disk was full after %v instead of %v", actual, predicted)
			}
		})
	}
}
