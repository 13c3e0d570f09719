// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package security compares what Consul and Holdfast allow with the same security settings. Both run under the name consul,
// with the same configuration files.
//
// A [Cell] has one setting of each dimension: TLS and the verify_ keys for the server port and for HTTPS, the names in
// certificates, the mode of their keys, auto_encrypt, the gossip key, ACLs, client_addr, and the notation of the TLS keys.
// One server starts with them. Servers, client nodes and callers of the API then approach it, each with every credential
// or without one of them. The test records who starts, joins, reads, writes, receives the data and votes, and [Judge] compares
// the two records.
//
// Every node is an ordinary agent with a mistake in its configuration. The matrix does not show what a program that was
// written for an attack could do, and it has no restarts.
//
// A caller is refused by a response, a TLS alert or a closed port. A node counts as refused if it has not succeeded by the time
// that a properly configured one, which was started later, has. With Holdfast, it must also fail again after its backoffs.
//
// The cells, the configuration files and the verdict are pure functions. Only the test files start processes, each in a
// network namespace of its own.
//
// # Running it
//
// The suite security runs the matrix, as root. It takes the [Fixed] cells, and adds about 20 of the night's seed, so that
// every pair of settings occurs. A failure prints its cell, and saves the nodes' logs in bin/_artifacts.
//
//	make test-long SUITE=security ARGS=-cell=rpc-strict,https,acl-deny    # omitted dimensions have their first setting
//	make test-long SUITE=security ARGS=-cell=fixed
//	make test-long SUITE=security ARGS="-cell=all -timeout 0"             # thousands of cells, which take a day
//
// Put Consul 1.21 on PATH. The 1.7.3 that make installs otherwise has no tls block, so both programs then get flat keys. The
// cells with a CA for HTTPS alone are skipped. So are those with auto_encrypt, which 1.7.3 refuses with verify_incoming.
package security
