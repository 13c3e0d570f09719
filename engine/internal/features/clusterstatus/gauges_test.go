// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clusterstatus

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

func viewOf(status health.Status, findings ...health.Finding) View {
	return View{Node: "a", OfServer: true, Verdict: health.Verdict{Status: status, Findings: findings}}
}

// counts returns the series of health.findings as kind/about=value.
func counts(readings []telemetry.Reading) (all []string) {
	for _, r := range readings {
		if r.Name == "health.findings" {
			all = append(all, fmt.Sprintf("%s/%s=%v", r.Labels[0].Value, r.Labels[3].Value, r.Value))
		}
	}
	slices.Sort(all)
	return all
}

func TestWhoExportsAFinding(t *testing.T) {
	about := func(node string, kind health.Kind) health.Finding { return health.Finding{Node: node, Kind: kind} }
	for name, tc := range map[string]struct {
		view View
		want []string
	}{
		"its own":           {viewOf(health.Degraded, about("a", health.Backup), about("a", health.Backup)), []string{"backup/=2"}},
		"another's":         {viewOf(health.Degraded, about("b", health.Backup)), nil},
		"a silent server's": {viewOf(health.Degraded, about("b", health.LostWithDisk), about("b", health.Unreachable)), []string{"lost_with_faulty_disk/b=1", "unreachable/b=1"}},
		"without a leader":  {viewOf(health.Unavailable, about("", health.NoLeader), about("b", health.Unreachable)), []string{"no_leader/=1"}},
	} {
		got := counts(new(Gauges).Read(t.Context(), func() View { return tc.view }))
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("%s: -want +got:\n%s", name, diff)
		}
	}
}

func TestScrapesShareTheStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Gauges
		var surveys atomic.Int32
		view := func() View {
			surveys.Add(1)
			time.Sleep(time.Millisecond)
			return viewOf(health.Healthy)
		}
		var scrapers sync.WaitGroup
		for range 100 {
			scrapers.Go(func() {
				for range 20 {
					g.Read(t.Context(), view)
					time.Sleep(gaugesReuse / 10)
				}
			})
		}
		scrapers.Wait()
		time.Sleep(time.Hour)
		if n := surveys.Load(); n != 2 {
			t.Errorf("the status was collected %d times, want 2", n)
		}
	})
}

func TestGaugesOfAFindingThatEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Gauges
		g.Read(t.Context(), func() View { return viewOf(health.Degraded, health.Finding{Node: "a", Kind: health.Backup}) })
		slowAndHealthy := func() View {
			time.Sleep(Timeout)
			return viewOf(health.Healthy)
		}
		impatient, cancel := context.WithCancel(t.Context())
		cancel()
		for _, step := range []struct {
			after time.Duration
			ctx   context.Context
			want  []string
		}{{gaugesReuse, impatient, []string{"backup/=1"}}, {0, t.Context(), []string{"backup/=0"}}, {keepZero, t.Context(), nil}} {
			time.Sleep(step.after)
			if diff := cmp.Diff(step.want, counts(g.Read(step.ctx, slowAndHealthy))); diff != "" {
				t.Errorf("after %v more: -want +got:\n%s", step.after, diff)
			}
		}
	})
}
