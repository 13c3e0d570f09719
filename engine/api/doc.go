// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package api provides the engine's wire types and its Go client.
//
// The paths, status codes, headers and field names under /v1 are Consul's; those under /_status and
// /v1/operator/settings are Holdfast's own. The package uses only the standard library, so an application can link it
// without linking raft.
//
// [Client] reaches a cluster through any of its nodes, which forward requests to the leader. It never retries a
// non-idempotent write that was sent; see [ErrOutcomeUnknown]. Over TLS it presents the certificate in Config.TLS. A
// node that rejects the certificate has not served the request and counts as unreachable.
//
// For a blocking query, pass Meta.Index of one response as [Read].Index of the next request. [Client.Lock] locks a key,
// and [Client.Txn] applies several operations atomically.
package api
