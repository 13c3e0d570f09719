// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package cluster is the resource holdfast_cluster: machines, disks, agents,
// engines and settings of one replicated key-value cluster.
//
// It translates: a configuration to a spec.Cluster (model.go, place.go, provision.go), and what
// is observed to the state (effective.go, refresh.go). Packages below internal/cluster
// decide and act.
//
// The state carries what was configured and what was observed. What changes by
// itself (leader, counters, free space) is in neither, so that an election is no
// difference. A creation that fails is an error, and is tainted only if the cluster
// has never accepted clients (failed.go). Secrets of provisioning steps go from the configuration to
// the agents and are in neither plan nor state.
package cluster
