// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package docs tests the commands in the README, the guides and the examples' READMEs.
//
// The tests read each block of commands from its page and run it in bash, in the order in which a reader would, against a
// local cluster. They replace only the addresses and paths of a dedicated host. Each cluster with host agents, except the tutorial's,
// gets TLS and default-deny ACLs by following the security guide. The tests check exit codes and effects, not the output that
// a page shows.
//
// Every block is either declared with toRun or listed in notRun with a reason. TestEveryBlockIsListed checks that without
// running anything. The other tests run with make test-long SUITE=docs.
//
// The guides to operations and repairs describe most procedures in prose. Each section has a function in procedures,
// which must also run the commands that the section quotes in its sentences. So do the procedures of the guide to upgrades.
package docs
