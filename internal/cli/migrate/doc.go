// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package migrate copies the data of one cluster into another: from Consul or its snapshot into Holdfast, and back.
//
// Consul has no change feed, so a migration works in passes. Each reads the source, compares it with what the target is known
// to hold, and writes the differences. A pass skips the keys if their index has not changed. Only digests and a snapshot
// of a fenced Consul are kept in memory, and nothing on disk: an interrupted migration resumes from the target's data.
//
// The last pass is followed by a comparison with the target's own checksum. A Holdfast target opens to clients only if that
// finds no difference and the source did not change meanwhile.
//
// The cutover is refused while Consul accepts writes, or while the source has locks (cutover.go). Package move switches a running
// fleet instead: it orders the steps itself (copy.go), and also copies the sessions. Its fence refuses reads too, so it then reads
// a snapshot (consul_snapshot.go), and its way back keeps what clients have changed in Consul (newer.go).
//
// A Source has no method that writes. What the target held before is changed only with Options.Overwrite or Options.Prune.
//
// An object is deleted from the target only with evidence that the source once had it:
//   - The object must pass the source's own validation (see objects.screen).
//   - If the source was filled from the target, the receipt of that migration must cover the object (see history).
//   - No remaining object may depend on it (see retain).
//
// A read that fails or is filtered by ACLs ends the pass before anything is deleted.
//
// A target that would grant more than the source is refused, unless Options.AllowWiderAccess is set (access.go).
package migrate
