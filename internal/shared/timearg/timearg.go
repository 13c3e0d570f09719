// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package timearg parses the times that users give to commands: as they type them, and as Holdfast and other programs print them.
package timearg

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// A Time is absolute, or relative to a clock that the caller chooses.
type Time struct {
	// At is zero if the time is Ago before now.
	At  time.Time
	Ago time.Duration
}

// Resolve returns the absolute time.
func (t Time) Resolve(now time.Time) time.Time {
	if t.At.IsZero() {
		return now.Add(-t.Ago)
	}
	return t.At
}

var errUnknown = errors.New("use a time such as 2026-12-22T12:00:00Z, or how long ago, such as 10m or 2d")

// ErrZero refuses Go's zero time, which is how a script prints a missing one.
var ErrZero = fmt.Errorf("that time stands for a missing value: %w", errUnknown)

var (
	isoLayouts = []string{"2006-01-02T15:04:05", "2006-01-02 15:04:05", "2006-01-02T15:04", "2006-01-02 15:04", time.DateOnly}
	// An abbreviation other than UTC and GMT can stand for several zones, so it needs an offset.
	isoZones     = []string{"Z07:00", "Z0700", " Z07:00", " Z0700", " UTC", " GMT", " -0700 MST"}
	otherLayouts = []string{"Mon Jan _2 15:04:05 UTC 2006", "Mon, 02 Jan 2006 15:04:05 GMT", time.RFC1123Z}
)

// Parse parses a time with its zone, or a duration before now. It never guesses a zone: local only appears in the advice of an error.
func Parse(text string, local *time.Location) (Time, error) {
	text = strings.TrimSpace(text)
	if ago, ok := parseAgo(text); ok {
		return Time{Ago: ago}, nil
	}
	at, ok := parseWithZone(text)
	switch {
	case !ok:
		return Time{}, refusal(text, local)
	case at.IsZero():
		return Time{}, ErrZero
	}
	return Time{At: at}, nil
}

func parseWithZone(text string) (time.Time, bool) {
	var layouts []string
	for _, layout := range isoLayouts {
		for _, zone := range isoZones {
			if layout != time.DateOnly || !strings.Contains(zone, "07") { // 2026-12-22-12:00 probably means noon
				layouts = append(layouts, layout+zone)
			}
		}
	}
	for _, layout := range append(layouts, otherLayouts...) {
		if at, err := time.Parse(layout, text); err == nil {
			return at, true
		}
	}
	return time.Time{}, false
}

// refusal offers both readings of a time that lacks only its zone.
func refusal(text string, local *time.Location) error {
	for _, layout := range isoLayouts {
		inUTC, err := time.Parse(layout, text)
		if err != nil {
			continue
		}
		advice := inUTC.Format(time.RFC3339Nano) + " for UTC"
		if here, err := time.ParseInLocation(layout, text, local); err == nil && !here.Equal(inUTC) {
			advice += ", or " + here.Format(time.RFC3339Nano) + " for this machine's zone"
		}
		return errors.New("the time has no zone: use " + advice)
	}
	return errUnknown
}

// term matches a number and its unit. Upper case is refused, because 1M could be a month.
var term = lazyregexp.New(`^(\d+) *([a-z]+) *`)

// unitOf returns the length of a unit, or zero.
func unitOf(name string) time.Duration {
	const day = 24 * time.Hour
	switch name {
	case "s", "sec", "secs", "second", "seconds":
		return time.Second
	case "m", "min", "mins", "minute", "minutes":
		return time.Minute
	case "h", "hr", "hrs", "hour", "hours":
		return time.Hour
	case "d", "day", "days":
		return day
	case "w", "week", "weeks":
		return 7 * day
	}
	return 0
}

func parseAgo(text string) (sum time.Duration, ok bool) {
	text = strings.TrimSuffix(text, " ago")
	if ago, err := time.ParseDuration(text); err == nil {
		return ago, ago >= 0
	}
	for {
		match := term.FindStringSubmatch(text)
		if match == nil {
			return 0, false
		}
		count, err := strconv.ParseInt(match[1], 10, 64)
		unit := unitOf(match[2])
		if err != nil || unit == 0 || count > int64((math.MaxInt64-sum)/unit) {
			return 0, false
		}
		sum += time.Duration(count) * unit
		text = text[len(match[0]):]
		if text == "" {
			return sum, true
		}
	}
}
