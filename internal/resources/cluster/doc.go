// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package cluster implements the resource holdfast_cluster: the machines, disks, agents, engines and settings of one
// replicated key-value cluster.
//
// The package implements the lifecycle. Package model has the schema, and converts a configuration to a spec.Cluster.
// Package effective converts observations to state, imported reconstructs a configuration, and spelling recognizes equal
// values. The packages below internal/cluster make the decisions and perform the work.
//
// The state holds configured and observed values. It omits values that change during normal operation (leader,
// counters, free space), so an election causes no drift. A failed creation is an error, and taints the resource only if
// the cluster has never accepted clients (failed.go). Provisioning secrets pass from the configuration to the agents,
// and are in neither plan nor state.
package cluster
