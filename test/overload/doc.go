// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Command overload measures how three servers with TLS, default-deny ACLs, 512 MiB, 1,024 file descriptors and a CPU
// quota each withstand one abusive client. The loads are generated from the route table and the list of listeners
// (plan.go), and each round has a new cluster. The quotas need root. Each is a quarter of the CPUs, so the
// load has the rest to itself, except in the rounds with a client node.
//
// With -baseline it instead compares the throughput of two binaries or two settings, in alternating pairs of runs.
//
// It needs prlimit, and sends traffic only to the nodes that it starts, at addresses in 127.0.77.0/24. The exit code is
// 1 if a round fails or cannot be run, and 2 for invalid flags.
//
// # Loads
//
// In each round, one client sends one load, either to the leader and a follower or to a client node, and either without
// a token or with that of one application. These loads cover a new route or port automatically:
//
//   - request: nearly 64 KiB of headers. A read is a blocking query, and a write has the largest body or an oversized
//     one. A listener gets the largest message, without its end.
//   - unread: the largest response, of which the client reads only the start. A listener gets queries whose responses
//     are not read, or a TLS handshake that stops after its first message.
//   - slow: one byte per second, within the headers or the body.
//   - connections: blocking queries and idle connections. A listener gets connections that send nothing.
//   - lists: every read, from a quarter of the connections, with and without filters and gzip, while the data changes.
//     The cluster has 30,000 sessions, 20,000 keys, 1,000 nodes, 5,000 instances with a check each, 3,000 tokens, and
//     1,000 each of roles, policies and prepared queries. It omits snapshots and the streams of logs, metrics and
//     profiles. It also runs with a management token, so it alone reaches the handlers of administrative routes.
//
// Seven fixed loads follow, each of which aims at one limit: keys, sessions, services, large, unfinished, watches and
// expressions. A route that needs a valid body to be expensive needs an example in requests.go. Without one, it gets a
// generic body that it may reject.
//
// By default all routes are loaded together, and so are all listeners. Once every route has had a request, three of
// four requests go to the routes that made a node hold something. A failed round names these, and the flags that repeat
// it. The load shares the machine with the servers, so -connections and -rate limit it.
//
//	make bench BENCH=overload BENCH_ARGS="-list"                               # the targets and rounds
//	make bench BENCH=overload BENCH_ARGS="-loads unread -targets PUT:/v1/txn"  # one route
//	make bench BENCH=overload BENCH_ARGS="-targets listeners -group 1 -json"   # each listener alone
//	make bench BENCH=overload BENCH_ARGS="-tokens minimal -via client -duration 1m"
//	make bench BENCH=overload BENCH_ARGS="-loads keys"                         # two minutes, to reach the quota
//
// # What must hold
//
//   - No node exits, there is no election, and holdfast status responds.
//   - A second client's writes succeed, and their median through each node is within 5 times the highest such median of
//     the idle cluster. A separate process times them, so that they do not wait behind the load generator.
//   - Its reads of a key, of 2,048 keys and of a filtered service succeed, and none takes more than 1 second.
//   - Every refusal arrives within 1 second of the last byte sent, and has the limit's key or its value. The time of
//     arrival comes from the kernel, so that the load generator's own delay in reading does not count. A response that
//     reports an eviction is not timed. A connection that is closed without a response is counted as status 0, and is
//     not judged.
//   - Every target got a request. A load on all routes with a token made a node hold or refuse something, and a fixed
//     load was not merely rejected as invalid. The watches reached a limit.
//   - The leader is then killed under the same load, and a write succeeds within 1.5 s.
package main
