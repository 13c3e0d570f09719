// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package prepared executes prepared queries: stored, named queries for the instances of a service.
//
// Validation (Check), lookup by name (Find), instance filtering (Choose) and the failover order are pure functions. A
// Runner combines them with its node's catalog, network coordinates and connections to other datacenters.
//
// The package stores nothing. Definitions are objects in package kv.
package prepared
