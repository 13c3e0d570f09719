// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package timeline records what happens in a cluster, for holdfast events.
//
// It does not use raft, because the most important events are those of an outage. Each server has its own copy, which is a
// set of records. Sets are merged without coordination: a record has the same ID everywhere, two versions of it have one
// successor (record.go), and the limits keep the same records in whichever order they arrive (set.go).
//
// Records come from three sources:
//
//   - Applied log entries (applied.go). All servers derive the same records, with the entry's time, so a replay adds nothing.
//     Changes of keys are summed up as runs (runs.go). The changes that clients have requested also go to the audit log
//     (audit.go). If a request has neither a token nor an address, the server that received it adds itself as the author.
//   - The server's own status, once per second (observe.go). Each finding of package health becomes a span.
//   - The server's start, exit and repairs (timeline.go), and where the cluster and its nodes come from (origin.go).
//
// A server that has news sends its changes to the others, and receives theirs (share.go). They therefore know what happened
// to a server that has lost its disk. A read does the same first. An idle cluster sends and writes nothing.
//
// One goroutine appends the changes to a file in the first store (file.go). It does not sync them, so that it never occupies a
// slow disk. A power cut may therefore lose the last seconds on one server. A damaged file loses only its damaged lines, and
// never stops a server.
package timeline
