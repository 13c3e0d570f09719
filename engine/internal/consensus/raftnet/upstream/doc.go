// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package upstream tests the behavior of hashicorp/raft that Holdfast relies on and raft does not promise. The README
// of package raftnet lists the assumptions, and the change to raft that makes each safety test fail.
//
// The tests import only raft and the standard library, and run in virtual time. Those in defects_test.go pass while
// raft has the defect. Together with server_test.go, each is a reproducer for a bug report.
package upstream
