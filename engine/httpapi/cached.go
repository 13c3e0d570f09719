// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"net/http"
	"strconv"
	"strings"
	"time"
)

// A server's replica is the cache for ?cached: a hit is a stale read, and a miss is a read at the leader.

// cachedRead returns the mode and the maximum staleness that a request's Cache-Control header allows. 0 means no limit.
func cachedRead(r *http.Request) (c Consistency, maxAge time.Duration) {
	for directive := range strings.SplitSeq(strings.ToLower(r.Header.Get("Cache-Control")), ",") {
		switch name, value, _ := strings.Cut(strings.TrimSpace(directive), "="); name {
		case "no-cache", "must-revalidate":
			return Default, 0
		case "max-age":
			seconds, err := strconv.ParseInt(value, 10, 32)
			if err != nil || seconds <= 0 {
				return Default, 0
			}
			maxAge = time.Duration(seconds) * time.Second
		}
	}
	return Stale, maxAge
}

func writeCacheMeta(h http.Header, m Meta, c Consistency) {
	if c != Stale {
		h.Set("X-Cache", "MISS")
		return
	}
	h.Set("X-Cache", "HIT")
	h.Set("Age", strconv.Itoa(int(m.LastContact/time.Second)))
}
