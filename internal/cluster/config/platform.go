// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Kind is the name of an attribute that selects a platform.
type Kind string

// The platforms.
const (
	OnLocal Kind = "local"
	OnSSH   Kind = "ssh"
	OnGCE   Kind = "gce"
)

// where describes each platform in messages.
var where = map[Kind]string{OnLocal: "on this machine", OnSSH: "on machines over SSH", OnGCE: "on Compute Engine"}

// CheckOnePlatform returns an error unless exactly one platform is given.
func CheckOnePlatform(given []Kind) *problem.Error {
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

// PlatformAttributes lists the platforms to which each platform-specific attribute applies. Node and disk attributes are keyed by
// their last path element.
var PlatformAttributes = struct{ Cluster, Node, Disk map[string][]Kind }{
	Cluster: map[string][]Kind{"provision": {OnSSH, OnGCE}, "provision_secrets": {OnSSH, OnGCE},
		"addresses": {OnSSH, OnGCE}, "verify_incoming": {OnSSH, OnGCE}},
	Node: map[string][]Kind{
		"address": {OnSSH}, "port": {OnSSH}, "user": {OnSSH}, "host_keys": {OnSSH}, "stores": {OnSSH}, "side_disk": {OnSSH}, "cluster_address": {OnSSH, OnGCE},
		"zone": {OnGCE}, "subnetwork": {OnGCE}, "machine_type": {OnGCE}, "image": {OnGCE}, "data_disk_type": {OnGCE},
	},
	Disk: map[string][]Kind{"match": {OnSSH}, "wipe": {OnSSH}, "type": {OnGCE}, "iops": {OnGCE}, "throughput": {OnGCE}},
}

// CheckPlatformAttribute returns an error if the attribute at, which applies to the platforms in of, is set on a cluster of another
// platform k.
func CheckPlatformAttribute(at string, of []Kind, k Kind) *problem.Error {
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
