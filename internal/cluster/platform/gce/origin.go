// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"strings"
)

// origin records for which node an instance or a disk was created. It is kept in the description, which survives the tools
// that replace labels and metadata. It is zero for the resources of releases up to 0.2.
//
//	holdfast-cluster: ID
//	holdfast-name: orders
//	holdfast-node: a
//	zone: us-east4-a
//	image: PATH                  of instances
//	project-ssh-keys: blocked    unless the cluster is older than that default
type origin struct {
	id, cluster, node, zone string
	image                   string
	blocksKeys              bool
}

const (
	lineName       = labelName + ": "
	lineImage      = "image: "
	lineBlocksKeys = "project-ssh-keys: blocked"
)

// description returns nil for a resource that belongs to no cluster.
func (o origin) description() *string {
	if o.id == "" {
		return nil
	}
	lines := []string{owner(o.id), lineName + o.cluster, lineNode + o.node, lineZone + o.zone}
	if o.image != "" {
		lines = append(lines, lineImage+o.image)
	}
	if o.blocksKeys {
		lines = append(lines, lineBlocksKeys)
	}
	return new(strings.Join(lines, "\n"))
}

func originOf(description string) origin {
	o := origin{id: ownerOf(description)}
	if o.id == "" {
		return o
	}
	fields := map[string]*string{lineName: &o.cluster, lineNode: &o.node, lineZone: &o.zone, lineImage: &o.image}
	for line := range strings.SplitSeq(description, "\n") {
		for prefix, field := range fields {
			if value, ok := strings.CutPrefix(line, prefix); ok {
				*field = value
			}
		}
		o.blocksKeys = o.blocksKeys || line == lineBlocksKeys
	}
	return o
}
