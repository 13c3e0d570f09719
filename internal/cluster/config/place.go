// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Kind is one of the attributes that say where a cluster is.
type Kind string

// The kinds of places.
const (
	OnLocal Kind = "local"
	OnSSH   Kind = "ssh"
	OnGCE   Kind = "gce"
)

// where is how a kind is named to a person.
var where = map[Kind]string{OnLocal: "on this machine", OnSSH: "on machines over SSH", OnGCE: "on Compute Engine"}

// OnePlace refuses a configuration that gives none of the kinds, or several.
func OnePlace(given []Kind) *problem.Error {
	if len(given) == 1 {
		return nil
	}
	why := "none of local, ssh and gce is set"
	if len(given) > 1 {
		why = "the configuration sets " + join(given, " and ")
	}
	return &problem.Error{What: "Exactly one of local, ssh or gce is required", Why: why,
		Next: "Set one of them: local = { directory = … } for this machine, ssh = { user = … } and nodes.NAME.address for existing machines, gce = { project = …, zones = […] } to create machines."}
}

// Belongs says which kinds of clusters attributes are for, those of nodes and of disks by their names alone.
var Belongs = struct{ Cluster, Node, Disk map[string][]Kind }{
	Cluster: map[string][]Kind{"provision": {OnSSH, OnGCE}, "provision_secrets": {OnSSH, OnGCE},
		"addresses": {OnSSH, OnGCE}, "verify_incoming": {OnSSH, OnGCE}},
	Node: map[string][]Kind{
		"address": {OnSSH}, "port": {OnSSH}, "user": {OnSSH}, "host_keys": {OnSSH}, "stores": {OnSSH}, "side_disk": {OnSSH}, "cluster_address": {OnSSH, OnGCE},
		"zone": {OnGCE}, "subnetwork": {OnGCE}, "machine_type": {OnGCE}, "image": {OnGCE}, "data_disk_type": {OnGCE},
	},
	Disk: map[string][]Kind{"match": {OnSSH}, "wipe": {OnSSH}, "type": {OnGCE}, "iops": {OnGCE}, "throughput": {OnGCE}},
}

// Foreign refuses an attribute that is for clusters of other kinds than k; nil where it is for these.
func Foreign(at string, of []Kind, k Kind) *problem.Error {
	if slices.Contains(of, k) {
		return nil
	}
	return &problem.Error{Field: at, What: "This attribute applies to another platform", Why: fmt.Sprintf("%s is set, but the cluster is %s: %s", at, where[k], k),
		Next: "Remove it, or use " + join(of, " or ") + "."}
}

func join(kinds []Kind, with string) string {
	var names []string
	for _, k := range kinds {
		names = append(names, string(k))
	}
	return strings.Join(names, with)
}
