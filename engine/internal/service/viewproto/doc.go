// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package viewproto is the protocol by which a server (package publisher) keeps the views of a client node (package views)
// up to date. It starts no goroutines and stores nothing.
//
// A client node opens a stream on its connection to a server (stream.go). If the server has no room for streams, it upgrades another
// connection instead (upgrade.go). It then sends requests, and the server sends updates (message.go):
//
//   - A subscription asks for a topic with a token. The server grants it a stream, or ends it.
//   - A stream is the list of a topic's instances that some tokens may read. The subscriptions of a connection that see
//     the same instances share one, so a change is sent once, as a delta (delta.go). Streams of keys work alike (keys.go).
//   - The update that acknowledges a ping reflects the server's state after that ping and all earlier requests arrived.
//     For a barrier, that state is also as recent as the leader's.
//
// A client node applies each update atomically. Servers never report why they refuse something: the client node relays the
// request instead, which yields the exact error.
package viewproto
