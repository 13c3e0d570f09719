// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package consul tests Holdfast together with Consul, and with programs that are written for Consul: Nomad, HAProxy and
// unbound. All of them run on loopback. "make testconsul" runs the tests; other targets skip them.
package consul
