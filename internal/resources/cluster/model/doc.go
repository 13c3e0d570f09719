// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package model declares the schema of holdfast_cluster, validates a configuration, and converts it to a spec.Cluster.
//
// Any value of a configuration may be unknown until the apply. Validation skips the rules that depend on such a value,
// and the conversion reports that it is incomplete. The package never contacts a cluster.
package model
