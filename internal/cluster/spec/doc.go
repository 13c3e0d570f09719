// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package spec defines the desired state of a cluster: its location, nodes, disks, ports and settings, with all
// defaults applied. It validates that state and derives each node's agent spec from it.
package spec
