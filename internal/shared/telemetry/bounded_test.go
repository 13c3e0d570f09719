// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package telemetry

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// The test fails without namedByClient, and without dropFormerPeersLocked.
func TestSeriesDoNotGrowWithAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New()
		measure := func(name, peer string) {
			s.AddSampleWithLabels([]string{name}, 1, []Label{{Name: "peer_id", Value: peer}})
		}
		s.Counter("rare").Add(1)
		measure("snapshot", "stays")
		for i := range 100 {
			time.Sleep(peerLifetime)
			for _, kind := range []string{"events", "queries"} {
				s.IncrCounterWithLabels([]string{"serf", kind}, 1, nil)
				s.IncrCounterWithLabels([]string{"serf", kind, fmt.Sprint("deploy-", i)}, 1, nil)
			}
			measure("heartbeat", "stays")
			measure("heartbeat", fmt.Sprint(i))
		}
		var got []string
		for _, m := range s.all() {
			got = append(got, m.name+":"+m.peer())
		}
		want := []string{"rare:", "serf.events:", "serf.queries:", "heartbeat:99", "heartbeat:stays", "snapshot:stays"}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("series (-want +got):\n%s", diff)
		}
	})
}
