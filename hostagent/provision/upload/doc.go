// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package upload brings the local files of a provisioning step to a machine: its source, or its scripts.
//
//	local files ─Read─▶ Source ─Send─▶ Inbox ─Place─▶ destination
//	                      │                             │
//	              SHA-256 of its Manifest          Placement, from which Drift finds changes
//
// A step has only the SHA-256 of the manifest, so plans, states and specs hold no content. The sender offers the manifest,
// and streams the files that the machine has neither in the step's inbox nor at their destination. The machine verifies each
// against the manifest. Memory grows with the number of files, and not with their size.
//
// An inbox is a directory that only its owner can read, and is deleted once the step has succeeded:
//
//	manifest            the last one that was offered
//	incoming-*/         a transfer that is in progress or was killed; it is never used
//	received-*/SHA256   the verified and durable files of a transfer
//
// A file at the destination is replaced atomically. A directory is merged into the destination: nothing is deleted that the
// manifest does not name, and a directory that the step has not created keeps its owner and mode.
//
// The sender works on every operating system, and the machine needs Linux.
package upload
