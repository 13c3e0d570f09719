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

// failedOver is a cluster in which the log of b is on its side disk until a given time.
type failedOver struct {
	*simulated
	end   time.Time
	hangs bool
}

func (f *failedOver) Observe(ctx context.Context) ([]plan.Node, error) {
	nodes, err := f.simulated.Observe(ctx)
	if b := &nodes[1]; time.Now().Before(f.end) {
		b.Findings = append(b.Findings, health.Finding{Kind: health.FailedOver, Node: "b", Summary: "the log writes to the side disk"})
		if b.Stalled = f.hangs; !f.hangs {
			b.FailingBack = []string{"/data"}
		}
	}
	return nodes, err
}

func TestRestartsWaitForFailback(t *testing.T) {
	for name, tc := range map[string]struct {
		lasts, took time.Duration // took is set if the run fails
		hangs       bool
		reports     int
	}{
		"a brief pause":    {lasts: 2 * time.Second, reports: 1},
		"repeated pauses":  {lasts: 65 * time.Second, reports: 7},
		"it never ends":    {lasts: time.Hour, took: plan.FailbackTime, reports: 18},
		"the disk is hung": {lasts: time.Hour, hangs: true, took: 30 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start, reports := time.Now(), 0
				f := &failedOver{cluster(t), start.Add(tc.lasts), tc.hangs}
				err := step.Run(t.Context(), restarts(f, f.approved()), step.Options{
					Recovering: failback(f.Observe), RecoveryTime: plan.FailbackTime,
					Progress: func(line string) {
						if strings.Contains(line, "fail back to its data disk on node b (/data)") {
							reports++
						} else if time.Now().Before(f.end) {
							t.Errorf("during the failover: %s", line)
						}
					},
				})
				if tc.took == 0 && (err != nil || len(f.done) != 4) || tc.took > 0 && (!errors.Is(err, step.ErrGateTimeout) || len(f.done) > 0 || time.Since(start) != tc.took) {
					t.Errorf("restarted %v in %v: %v", f.done, time.Since(start), err)
				}
				if reports != tc.reports {
					t.Errorf("%d reports of the wait, want %d", reports, tc.reports)
				}
			})
		})
	}
}
