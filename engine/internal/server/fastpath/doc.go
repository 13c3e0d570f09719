// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package fastpath serves HTTP requests that are answered at once and in few
// bytes with half the work of net/http's server, and leaves all others to it.
//
// A request for a key has a few hundred bytes and takes some microseconds,
// and net/http spends more on it than the store: it watches the connection for
// a client that leaves, which takes a goroutine and a system call, sets three
// deadlines and makes a dozen objects. A connection begins here. Its requests
// are answered here while each of them is written as clients write them and
// Server's brief says so of it. With the first other request the connection is
// net/http's, from that request's first byte on and for good: whatever is rare,
// long or odd is answered by the server that everybody knows.
//
//	accepted ──> conn: read, parse, Handler, write ──┐
//	               ^                                 │
//	               └──────── next request <──────────┘
//	               │
//	               └ not brief ──> listener.Accept ──> http.Server
//
// parse.go takes less than HTTP allows, and what it takes it reads as net/http
// does: FuzzParse compares the two.
//
// A handler sees what it sees there, with three differences. The context of a
// request ends with the connection's last one, and not when the client leaves.
// What is written is kept until the handler returns, unless it is long and, by
// its Content-Length, all. And nothing of the request, strings aside, may be used
// after that.
package fastpath
