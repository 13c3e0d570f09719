// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package consuldata reads the objects of Consul, and the files that Consul writes: the JSON of `consul kv export`, and snapshots.
//
// A snapshot is a tar in gzip with meta.json, state.bin and SHA256SUMS. state.bin is MessagePack:
//
//	map with LastIndex │ 1 type, its record │ 1 type, its record │ …
//
// tables.go lists the types of records that are read. All others are
// skipped. Files are read as a stream: nothing of the size that a damaged one claims is allocated.
package consuldata
