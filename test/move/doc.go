// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package move tests the move of a running fleet from Consul to Holdfast, with real programs.
//
// Each machine is a set of namespaces with its own address, loopback interface, /etc and /var/lib. The commands and files of
// docs/guides/migrate-from-consul.md therefore work as printed, except for the addresses of the servers. No machine has a
// route to anything but the others.
//
//   - TestMove moves a fleet there, back and there again, while Vault, Nomad, Patroni and other applications run.
//   - TestInterrupted kills a process or cuts off a machine in every phase.
//   - TestBypassingClients has clients of Consul's servers, and TestAbort abandons a move.
//   - BenchmarkPause measures how long the switch holds writes.
//
// One judge (judge_test.go) checks the writes and reads of all of them, and each logs its failed requests by step.
//
// The tests need root and Consul 1.21, and run with make test-long SUITE=move. The flag -artifacts of go test keeps the logs.
package move
