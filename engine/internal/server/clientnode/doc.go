// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package clientnode runs a node without data. Package relay chooses the server for each request; this package numbers the
// writes, caches tokens, keeps the node's services in the catalog, and rejects servers that a recovery has abandoned.
package clientnode
