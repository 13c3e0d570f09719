// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package httpapi answers the engine's HTTP API over a [Backend].
//
// Paths, status codes, headers, field names and most texts under /v1 are
// Consul's, so that its clients work unchanged; the tests hold the table of
// behaviours that were compared (testdata/consul). /_status and
// /v1/operator/settings are Holdfast's own. What Consul has and Holdfast does
// not have yet is refused in words, never ignored: a parameter (namespaces)
// with 501, a path with 404.
//
// # Where it differs from Consul on purpose
//
//   - ?cas and ?flags that are not numbers answer 400 rather than 500.
//   - A key may have at most [kv.MaxKeyBytes] bytes (400). Consul has no limit.
//   - A put of the value that is there already takes a new ModifyIndex.
//   - A value that comes chunked is held to the same limit as one with a
//     Content-Length.
//   - /v1/operator/raft/configuration answers from this node's memory.
//
// # Who may call it
//
// The table in routes.go names the ACL permission of each endpoint, and guard.go
// checks access to data. While ACLs are disabled, every client may read and write.
//
// A browser is kept out. A page of another site cannot write, because writes
// of keys are PUT and DELETE, which need a CORS preflight that no handler grants, and
// because [http.CrossOriginProtection] refuses what bears another site's
// mark; and a site whose name was rebound to this machine's address is
// refused for its Host header, which must be an IP address, localhost or one
// of [Config].Hosts.
//
// # Lists
//
// A list (?recurse, ?keys) is sent as it is read, so that a client that takes its
// time costs no more than some 100 KiB, and where another node leads a piece of
// the list besides. One that is longer than 64 KiB comes chunked, without a
// Content-Length. It is of one state, however long it takes, and it is whole:
// when the rest cannot be had, the connection breaks before the answer ends.
//
// Bounds: 256 such lists at a time; 1,024 more wait for up to 10 s, and what
// comes beyond is answered with 429. An answer may take five minutes. A list is
// given up, its connection broken, when more was written or deleted since it
// began than 256 MiB and than there is in the store: the older state is in memory
// for as long as somebody reads it.
//
// Archives (/v1/snapshot) are sent the same way, two at a time, and may take as long as
// their client reads.
//
// # What it does not do
//
// It puts nothing on disk, starts no goroutine of its own, and forwards
// nothing: that is the Backend's.
package httpapi
