// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package bootstrap finds the servers of a cluster whose configuration does not list them all: before the first start
// with Gather, and afterwards from raft's configuration and gossip. It keeps them in ServersFile.
package bootstrap
