// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package stores manages the disks of a server: it locks the stores, opens their side disks, and opens each store's raft
// log behind a failover log. It applies the cluster's storage settings to all logs, and caches them for the next start.
//
// A store holds its identity (package store) and raft/<partition>/. A side disk, or another store, holds the log's journal
// in side/<store>/<partition>/. Status and metrics come from memory, so they are available while every disk hangs.
package stores
