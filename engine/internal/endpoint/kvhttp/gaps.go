// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvhttp

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

const (
	// maxNamedGaps is how many gaps an error names.
	maxNamedGaps = 5
	omitAdvice   = "with -except or -except-key, or the same parameters of the HTTP API"
)

var gapReasons = map[kv.GapCause]string{
	kv.GapEvicted:  "changes of %s were evicted for lack of space",
	kv.GapPurged:   "the history of %s was purged, or excluded for some time",
	kv.GapExcluded: "a setting excludes %s",
}

// describeGaps returns a clause for each of the first gaps.
func describeGaps(history kv.History, gaps []kv.Gap) (reasons []string) {
	for _, g := range gaps {
		if g.Cause == kv.GapNotStarted {
			return []string{"it starts at " + formatTime(history.Usage().Start)}
		}
		if reason := fmt.Sprintf(gapReasons[g.Cause], describeSpan(g.Keys)); len(reasons) <= maxNamedGaps && !slices.Contains(reasons, reason) {
			reasons = append(reasons, reason)
		}
	}
	if len(reasons) > maxNamedGaps {
		reasons[maxNamedGaps] = "and more"
	}
	return reasons
}

// gapError explains why a history does not cover a point, and what would work instead.
func gapError(history kv.History, point kv.RestorePoint, pace kv.Pace) error {
	gaps, earliest := history.Gaps(point, pace)
	reasons := describeGaps(history, gaps)
	partial := len(gaps) > 0 && !slices.ContainsFunc(gaps, func(g kv.Gap) bool { return g.Keys == point.Keys })
	text := fmt.Sprintf("the history does not cover %s at %s", describeSpan(point.Keys), formatTime(point.At))
	if len(reasons) > 0 {
		text += ": " + strings.Join(reasons, "; ")
	}
	if !earliest.IsZero() {
		text += ". The earliest later time that it covers is " + formatTime(earliest)
	}
	if partial {
		text += ". To restore the other keys, omit those " + omitAdvice
	}
	return request.Error(http.StatusConflict, text+". For any time that has a backup, use holdfast kv restore -from-backup")
}

func describeSpan(keys kv.KeySpan) string {
	if keys.Prefix {
		return "the prefix " + strconv.Quote(keys.Key)
	}
	return "the key " + strconv.Quote(keys.Key)
}
