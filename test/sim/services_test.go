// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/simdisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// TestServicesSurviveAStall registers a service while disks hang, and kills the process before they recover.
func TestServicesSurviveAStall(t *testing.T) {
	tier.Costly(t)
	for name, tc := range map[string]struct {
		sideHangs bool
		loss      simdisk.Loss
	}{
		"data disk, kill":       {false, nil},
		"data disk, power cut":  {false, simdisk.LoseAll},
		"both disks, power cut": {true, simdisk.LoseAll},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, schedule.Cluster{Servers: 3, Side: true}, func(t *testing.T, w *world) {
				s := w.leader("default")
				hung := []baddisk.Disk{baddisk.Data}
				if tc.sideHangs {
					hung = baddisk.Disks
				}
				release := s.fault(baddisk.Stall, hung...)
				err := s.api.RegisterService(t.Context(), api.ServiceRegistration{Name: "web"})
				s.end(tc.loss)
				time.Sleep(5 * time.Second)
				release()
				w.awaitWrites(w.nodes())
				if err != nil {
					if !tc.sideHangs {
						t.Errorf("the side disk works, but the registration failed: %v", err)
					}
					return
				}
				time.Sleep(5 * time.Second) // let anti-entropy remove a service that the node has forgotten
				if found, _, err := s.api.Service(t.Context(), "web", false, api.Read{}); len(found) != 1 {
					t.Errorf("the registration was acknowledged, but the catalog has %v, %v", found, err)
				}
			})
		})
	}
}
