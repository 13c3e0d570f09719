// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package timearg

import (
	"strings"
	"testing"
	"time"
)

var (
	noon = time.Date(2026, 12, 22, 12, 0, 0, 0, time.UTC)
	east = time.FixedZone("CET", 3600)
)

func TestParse(t *testing.T) {
	for text, ago := range map[string]time.Duration{
		"0":                             0,
		"1.5h":                          90 * time.Minute,
		"10 minutes ago":                10 * time.Minute,
		"1d12h":                         36 * time.Hour,
		"1 week 1 sec":                  168*time.Hour + time.Second,
		"2026-12-22T11:59:59.999999Z":   time.Microsecond,
		"2026-12-22T12:00:00.000+0100":  time.Hour,
		"2026-12-22 12:00+01:00":        time.Hour,
		"2026-12-22 11:00:00 UTC":       time.Hour,
		"2026-12-22 12:00:00 +0100 CET": time.Hour,
		"2026-12-22 UTC":                12 * time.Hour,
		"Tue Dec 22 11:00:00 UTC 2026":  time.Hour,
		"Tue, 22 Dec 2026 11:00:00 GMT": time.Hour,
	} {
		got, err := Parse(text, east)
		if err != nil || noon.Sub(got.Resolve(noon)) != ago {
			t.Errorf("%s: got %+v, %v, want %v before noon", text, got, err, ago)
		}
	}
}

func TestRefusals(t *testing.T) {
	for want, texts := range map[string][]string{
		"use 2026-12-22T00:00:00Z for UTC, or 2026-12-22T00:00:00+01:00 for": {"2026-12-22", "2026-12-22 00:00", "2026-12-22T00:00:00"},
		"a missing value":    {"0001-01-01T00:00:00Z"},
		"use a time such as": {"", "10", "-1m", "1M", "1 month", "1.5d", "99999w", "12:00", "01/02/2026", "2026-12-22-12:00", "2026-12-22 12:00:00 CST"},
	} {
		for _, text := range texts {
			if got, err := Parse(text, east); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: got %+v, %v, want an error with %q", text, got, err, want)
			}
		}
	}
}

// No duration points to the future, and the printed form of a duration means the same.
func FuzzParse(f *testing.F) {
	f.Add("1d 2 hours ago")
	f.Add("2026-12-22 12:00:00 +0100 CET")
	f.Fuzz(func(t *testing.T, text string) {
		parsed, _ := Parse(text, east)
		again, err := Parse(parsed.Ago.String(), east)
		if err != nil || again.Ago != parsed.Ago || parsed.Ago < 0 {
			t.Errorf("%+v is read back as %+v, %v", parsed, again, err)
		}
	})
}
