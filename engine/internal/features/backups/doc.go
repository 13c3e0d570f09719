// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package backups saves and restores the partitions of a running server, and takes scheduled backups. An archive is written
// from memory while writes continue. A restore passes through the log, and replaces each partition atomically.
package backups
