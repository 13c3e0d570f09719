// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/step"
)

func TestWatch(t *testing.T) {
	const minute = time.Minute
	finding := func(kind health.Kind) func(a, c *plan.Node) {
		return func(_, c *plan.Node) { c.Findings = []health.Finding{{Kind: kind, Node: "c", Summary: string(kind)}} }
	}
	for name, tc := range map[string]struct {
		fault       func(a, c *plan.Node)
		from, until time.Duration
		took        time.Duration // rounded to ten seconds
		want        string        // in the error
	}{
		"healthy":                    {fault: func(_, _ *plan.Node) {}, took: 5 * minute},
		"it catches up first":        {fault: finding(health.Lagging), until: 20 * time.Second, took: 5*minute + 20*time.Second},
		"it never becomes healthy":   {fault: finding(health.CutOff), until: time.Hour, took: 30 * time.Second, want: "cut_off"},
		"it falls behind":            {fault: finding(health.Lagging), from: 4 * minute, until: time.Hour, took: 4 * minute, want: "lagging"},
		"a brief loss of the tunnel": {fault: finding(health.Unreachable), from: minute, until: minute + 40*time.Second, took: 5*minute + 40*time.Second},
		"its machine is gone":        {fault: finding(health.Unreachable), from: minute, until: time.Hour, took: 2 * minute, want: "unreachable"},
		"a failing backup":           {fault: finding(health.Backup), until: time.Hour, took: 5 * minute},
		"another server is down": {
			fault: func(a, _ *plan.Node) { a.Findings = []health.Finding{{Kind: health.EngineStopped, Node: "a"}} },
			until: time.Hour, took: 5 * minute,
		},
		"it lags briefly while another machine is down": {
			fault: func(a, c *plan.Node) {
				a.Findings = []health.Finding{{Kind: health.Unreachable, Node: "a", Summary: "unreachable"}}
				finding(health.Lagging)(a, c)
			},
			from: minute, until: minute + 20*time.Second, took: minute, want: "lagging",
		},
		"a crash between two observations": {
			fault: func(_, c *plan.Node) { c.Started = c.Started.Add(minute) },
			from:  minute, until: time.Hour, took: minute, want: "exited",
		},
		"a failed verification": {
			fault: func(_, c *plan.Node) { c.VerificationError = "mismatch" },
			from:  3 * minute, until: time.Hour, took: 3 * minute, want: "mismatch",
		},
		"a failed verification in an earlier apply": {
			fault: func(_, c *plan.Node) { c.VerificationError = "mismatch" },
			until: time.Hour, want: "mismatch",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				observe := func(context.Context) []plan.Node {
					a, c := plan.Node{Name: "a", Started: start}, plan.Node{Name: "c", Started: start}
					if at := time.Since(start); tc.from <= at && at < tc.until {
						tc.fault(&a, &c)
					}
					return []plan.Node{a, c}
				}
				check := watch{observe: observe, duration: 5 * minute, silence: minute, steps: step.Options{Progress: func(string) {}}}
				err := check.run(t.Context(), []string{"c"})
				if (err != nil) != (tc.want != "") || (err != nil && !strings.Contains(err.Error(), tc.want)) {
					t.Errorf("got %v, want %q", err, tc.want)
				}
				if took := time.Since(start).Round(10 * time.Second); took != tc.took {
					t.Errorf("it took %v, want %v", took, tc.took)
				}
			})
		})
	}
}

// An apply that runs out of time must neither pass the server nor blame it.
func TestWatchTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		observe := func(context.Context) []plan.Node { return []plan.Node{{Name: "c"}} }
		check := watch{observe: observe, duration: time.Hour, steps: step.Options{Progress: func(string) {}}}
		if err := check.run(ctx, []string{"c"}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
	})
}
