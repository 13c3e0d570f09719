// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package fastpath is an HTTP fast path. It serves small, non-blocking ("brief") requests with half the work of net/http's
// server, and passes all others to that server.
//
// A request for a key has a few hundred bytes and takes microseconds, so net/http costs more than the store does: it
// watches for a client disconnect, which needs a goroutine and a system call, sets three deadlines and allocates a
// dozen objects.
//
// Every connection starts on the fast path, and stays there while its requests have the common syntax and satisfy the
// predicate given to New. At the first other request, the connection is handed to net/http permanently, starting with
// that request's first byte. Rare, large and malformed requests therefore get the standard server's behavior.
//
//	accepted ──> conn: read, parse, Handler, write ──┐
//	               ^                                 │
//	               └──────── next request <──────────┘
//	               │
//	               └ not brief ──> listener.Accept ──> http.Server
//
// The parser accepts a subset of HTTP, and interprets that subset exactly as net/http does. FuzzParse compares the two.
//
// For a handler, the fast path differs from net/http in three ways:
//
//   - A request's context belongs to the connection, and is not canceled when the client disconnects during the
//     request, except with Server.CancelsReads.
//   - The response is buffered until the handler returns or flushes it, unless a single large write matches its Content-Length.
//   - Except for strings, no part of the request may be used after the handler returns.
package fastpath
