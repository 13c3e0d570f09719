// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package endpoint describes the engine's HTTP API, and has the tests that use it as a whole. The packages below it serve
// the requests, and package wiring connects them.
//
// Paths, status codes, headers, field names and most messages under /v1 are Consul's, so that its clients work
// unchanged. The behaviours that were compared are recorded in testdata/consul. /_status and /v1/operator/settings are
// Holdfast's own. Consul features that Holdfast lacks are rejected with an explanation and never ignored: a parameter
// (such as a namespace) with 501, a path with 404.
//
// # Deliberate differences from Consul
//
//   - A non-numeric ?cas or ?flags returns 400 rather than 500.
//   - A key is limited to kv.MaxKeyBytes bytes (400). Consul has no limit.
//   - Writing an unchanged value assigns a new ModifyIndex, unless the setting kv.keep_unchanged_index is true.
//     A check-and-set from package api does so with either setting.
//   - A chunked value has the same size limit as one with a Content-Length.
//   - /v1/operator/raft/configuration is served from this node's memory.
//
// # Access control
//
// Each route requires an ACL permission, and every access to data is checked. While ACLs are disabled, every client may
// read and write.
//
// Cross-site requests from browsers are blocked. A page of another site cannot write, because key writes use PUT and
// DELETE, which need a CORS preflight that no handler grants, and because [http.CrossOriginProtection] rejects
// cross-origin requests. To defeat DNS rebinding, the Host header must be an IP address, localhost or one of
// wiring.Config.Hosts.
//
// # Lists
//
// A list (?recurse, ?keys) is streamed as it is read. A slow client therefore costs about 100 KiB of memory, plus one
// piece of the list if another node is the leader. A list longer than 64 KiB is chunked and has no Content-Length. A
// list reflects a single state, however long it takes to send. It is never silently truncated: if the rest is
// unavailable, the connection is aborted before the response ends.
//
// A list is charged to its client, and gets 429 if that client has used its share of the node's memory. A
// response may take five minutes. The old state stays in memory while a list reads it, so a list is aborted once the
// data written or deleted since its start exceeds both 256 MiB and the size of the store.
//
// Archives (/v1/snapshot) are streamed in the same way, two at a time, and have no time limit while their client keeps
// reading.
//
// # Implementation
//
// The handlers write nothing to disk, and no goroutine outlives the requests that it serves. The node forwards requests to
// the leader.
package endpoint
