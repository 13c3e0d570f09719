// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package boltfile adds corruption detection to a bbolt database, in a way that programs using plain bbolt tolerate.
//
// bbolt checksums only its two meta pages, silently uses the older one if the newer one is damaged, and follows the
// pointers in other pages through a memory map without checking them. Damage can make it crash, recurse without end or
// overwrite pages that are in use. This package therefore reads pages with its own parser (page.go), and lets bbolt
// write only after it has checked the pages that the transaction will use.
//
// A database has small buckets, which are kept in memory, and at most one large bucket, whose values its owner
// checksums. Every commit also stores a manifest (manifest.go) with a checksum of the small buckets and the owner's
// summary of the large one. The manifest names its transaction, so Open recognizes that another program has written
// to the file since. It then checks only the structure, and stores a new manifest.
//
// The used part of a meta page lies within one sector, so no crash leaves an invalid one. A damaged meta page no longer
// shows whether it was the newer one, so damage to either is corruption.
package boltfile
