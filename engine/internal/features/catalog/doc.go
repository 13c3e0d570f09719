// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package catalog connects the catalog's tables (package kv) to the cluster. The leader registers servers and client
// nodes with their serfHealth checks, and removes nodes that are gone. Local lets a server's own services and checks
// (package localstate) write to the catalog.
package catalog
