// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package repair

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

func TestSchedule(t *testing.T) {
	start := time.Now()
	for name, tc := range map[string]struct {
		setting       string
		finished, now time.Duration // since the start
		want          bool
	}{
		"starting":          {now: firstScrub - 1},
		"first":             {now: firstScrub, want: true},
		"short interval":    {setting: "1s", now: time.Second, want: true},
		"within the hour":   {finished: time.Minute, now: time.Hour},
		"after the hour":    {finished: time.Minute, now: time.Hour + time.Minute, want: true},
		"disabled":          {setting: "0s", now: time.Hour},
		"interval from end": {setting: "1m", finished: time.Hour, now: time.Hour + time.Second},
	} {
		s := schedule{started: start}
		if tc.finished > 0 {
			s.finished = start.Add(tc.finished)
		}
		if got := s.due(start.Add(tc.now), scrubInterval(map[string]string{settings.ScrubInterval: tc.setting})); got != tc.want {
			t.Errorf("%s: due is %v", name, got)
		}
	}
}

func TestThrottle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start, stalledUntil := time.Now(), time.Time{}
		limit := throttle{rate: 1 << 20, healthy: func() bool { return time.Now().After(stalledUntil) }}
		for range 10 << 10 {
			if err := limit.pace(t.Context(), 1<<10); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(start); took < 10*time.Second-minPause || took > 10*time.Second {
			t.Errorf("10 MiB took %v", took)
		}
		stalledUntil = time.Now().Add(time.Minute)
		if err := limit.pace(t.Context(), 1); err != nil || time.Now().Before(stalledUntil) {
			t.Errorf("the scrub continued %v before the end of a stall: %v", time.Until(stalledUntil), err)
		}
	})
}
