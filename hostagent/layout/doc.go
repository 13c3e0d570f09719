// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package layout reconciles the directories of a node with its spec. It creates them, writes the identity of each
// store, and refuses directories that do not belong to the node. If the spec names a device or a mount point, the
// directory must be on it. Package layout/disk manages devices, file systems and mounts.
//
// As in Ignition, the desired state is compared with the observed state. A missing or empty directory is created, and
// one with the right identity is used. Anything else is refused, with the field and both values. Look reads the disks
// and may hang with them, Decide is pure, and Apply writes.
//
// The package writes the directories, with mode 0700, and the identity file of package internal/shared/store. Both are owned by
// the engine's user. It never removes anything.
package layout
