// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package snapshot implements the resource holdfast_snapshot. Whenever its triggers change, it saves all keys of a
// cluster to a file on the machine that runs Terraform. It is meant for a snapshot before an upgrade, with the cluster
// resource depending on it.
//
// Once saved, the file belongs to the user. The provider never deletes it, and does not save a new one just because the
// file is missing, as it is when Terraform runs on another machine.
package snapshot
