// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package containers_test

import (
	"testing"

	"cloud.google.com/go/compute/apiv1/computepb"
)

// A machine that is deleted and immediately recreated under the same name keeps running. Without unique container
// names, about one round in 20 fails with "Failed to add new veth interfaces: File exists".
func TestMadeAgain(t *testing.T) {
	c := newCloud(t)
	for range 5 {
		c.machine("again", "")
		c.done(c.instances.Delete(t.Context(), &computepb.DeleteInstanceRequest{Project: project, Zone: zone, Instance: "again"}))
		c.done(c.disks.Delete(t.Context(), &computepb.DeleteDiskRequest{Project: project, Zone: zone, Disk: "again-data"}))
	}
	c.machine("again", "")
	c.hostKey("again")
}
