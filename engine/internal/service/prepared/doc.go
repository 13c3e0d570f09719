// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package prepared executes prepared queries: questions for the instances of a service that the cluster keeps under a name.
//
// What a definition may say (Check), which query answers to a name (Find), which instances it wants (Choose) and where else it
// looks (elsewhere) are decided over plain values. A Runner does it, with what its node knows of the catalog, of
// distances and of other datacenters.
//
// It puts nothing on disk. The definitions are objects of package kv.
package prepared
