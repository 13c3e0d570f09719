// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package multiplex carries many HTTP requests on one connection, from a client node (client.go) to a server (server.go).
//
// It has the streams and the flow control of HTTP/2, at a fraction of the CPU time of net/http's. A small request is one frame and
// one write in each direction, and starts no goroutine.
//
//   - A stream that is not read blocks no other, and holds at most Window bytes at its receiver.
//   - Senders take turns, so a frame waits for at most one frame of each other stream. A short one usually waits for none.
//   - A body that is cut short ends with an error, and never with io.EOF.
//
// The package does not dial, authenticate, retry or charge anything. It supports neither trailers nor informational responses.
//
// Each end of a connection has a goroutine that reads, and one that writes (conn.go). The reader never waits for a stream or for
// the writer. One mutex guards a connection and all its streams, and is not held during I/O.
package multiplex
