// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
)

func TestPacing(t *testing.T) {
	const ms = time.Millisecond
	for name, tc := range map[string]struct {
		trip     time.Duration
		memory   int64
		inFlight int
		full, ok bool
		interval time.Duration
	}{
		"idle":          {trip: 32 * ms, ok: true},
		"one rack":      {trip: ms / 5, inFlight: 1, full: true},
		"zones":         {trip: 2 * ms, inFlight: 1, ok: true, interval: ms},
		"regions":       {trip: 32 * ms, inFlight: 15, ok: true, interval: 2 * ms},
		"a full entry":  {trip: 32 * ms, inFlight: 15, full: true, ok: true},
		"at the limit":  {trip: 32 * ms, inFlight: maxInFlight, full: true},
		"little memory": {trip: 32 * ms, memory: 128 << 20, inFlight: 4, full: true},
	} {
		p := newPacing(&Options{Timing: contract.Timing{EntriesInFlight: 1}, Memory: tc.memory}, func() time.Duration { return tc.trip })
		if interval, ok := p.interval(tc.inFlight, tc.full); interval != tc.interval || ok != tc.ok {
			t.Errorf("%s: got %v, %t", name, interval, ok)
		}
	}
}
