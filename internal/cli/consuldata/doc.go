// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package consuldata reads Consul's objects and the files that Consul writes: snapshots and the JSON of `consul kv
// export`.
//
// A snapshot is a gzipped tar archive with meta.json, state.bin and SHA256SUMS. state.bin is MessagePack, with one type
// byte before each record:
//
//	map with LastIndex │ type, record │ type, record │ …
//
// tables.go lists the record types that are read. All others are skipped. Snapshots are read as a stream, so a corrupt
// length never causes a large allocation.
package consuldata
