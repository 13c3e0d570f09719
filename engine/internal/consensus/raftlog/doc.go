// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package raftlog contains the layers between raft and its log and snapshot stores.
//
// Guard corrects raft where its memory and its log disagree, and intercepts corrupt entries. Checkpoints
// verifies the log against the leader's. Snapshots verifies the files of snapshots. Compactor limits the log in bytes,
// writes and restores snapshots, and refuses new data before the disk is full.
package raftlog
