// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
)

// NetworkTag returns the network tag of all machines of a cluster.
func NetworkTag(cluster string) string { return model.NetworkTag(cluster) }

// InstanceLink returns the name and the self link of a node's machine.
func InstanceLink(project, zone, cluster, node string) (name, link string) {
	name = model.InstanceName(cluster, node)
	return name, fmt.Sprintf("https://www.googleapis.com/compute/v1/projects/%s/zones/%s/instances/%s", project, zone, name)
}
