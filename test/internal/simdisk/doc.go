// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package simdisk is the simulated disk of every engine that runs inside a test's process.
//
// A Disk is a real directory, so both log backends and raft's snapshots run unchanged. It sees every call under that
// directory through package iohook, and delays it, fails it, or remembers how a power cut would undo it.
//
//	disk.go    the faults and the size
//	log.go     a node's disks, and the delays of its logs
//	cache.go   what has not been flushed
//	crash.go   what the next process finds after a kill or a power cut
//
// # Limits
//
// The log backends hold a mutex during I/O, and virtual time stops while a goroutine waits for a mutex. A log therefore
// hangs before or after a call of its backend, and never within one. Errors do occur within one.
//
// bbolt and raft's snapshot store write their files themselves. Their calls hang and fail, but what they have written is
// durable immediately. So are the creation, renaming and removal of directories, and moves between directories.
package simdisk
