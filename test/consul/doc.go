// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package consul tests Holdfast together with Consul, and with programs that are written for Consul: Nomad, HAProxy and
// unbound. All of them run on loopback. "make test-long SUITE=consul" runs the tests.
//
// # Services and checks
//
// consul.TestDefinitions gives Consul and Holdfast the same services and checks, as requests, as files and through the catalog.
// It compares what they store and which probes they send, and reads the permitted differences from the reference.
//
// It tries each of its sample values alone, and in pairs with those of other fields. A value that either server refuses alone,
// or that changes which entries exist, is paired only if both values decide the kind of a check. Most pairs share a trial with
// others; -definition-seed selects other combinations.
//
// The test needs Consul 1.21 on PATH, and is skipped with an older one. No workflow provides that version, because "make
// testconsul" installs 1.7.3. Run it yourself after a change to definitions.
//
// # ACL decisions
//
// consul.TestDecisions compares the decisions for random ACL rules with those of the Consul on PATH. Its flags -decision-seed
// and -decision-tokens set the seed and the number of tokens. With a Consul before 1.21, it skips the requests that Consul has
// changed since.
package consul
