// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package vfs defines the file system interface of the engine's log stores, and implements it on the operating system.
// The interface is small, so that tests can implement disks that stall, fail or lose power.
//
// It makes the distinctions that a log needs: a file's content is made durable by SyncData and its name by SyncDir, and
// blocks that are only reserved (Allocate) differ from written ones. It is independent of any file format. Databases
// that map their file into memory, such as bbolt, cannot use it.
package vfs
