// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package drill hangs a disk of a local cluster under a generated load, and reports the effect on clients.
//
// A drill warms up, freezes the disk, thaws it, and continues the load for a while. It then waits until every log
// writes to its primary disk again, and reads every acknowledged key from every node. It finds the nodes through their
// agents' sockets, and polls the state of their logs ten times per second.
//
// The disk is always thawed, whatever happens (see package stall). A disk is frozen only if it is a loop device backed
// by an image of this cluster, is mounted only in the cluster's directory, and is used only by its node. The drill
// touches no file on that disk. Its keys have the prefix holdfast-drill/, and are deleted at the end.
//
// A drill leaves nothing on disk. It fails only if an acknowledged key is missing or has the wrong value. It reports
// write latencies without judging them.
package drill
