// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package workload runs clients against a cluster under faults and checks the responses against the documented
// guarantees. It uses only the HTTP API, in virtual or real time, and injects no faults itself.
//
//	register.go       single-key operations are linearizable; stale reads return only written values
//	keys.go           lists and tree deletes miss no acknowledged write and show no rejected one; large values
//	txn.go            multi-key transactions are atomic; a full graveyard
//	lock.go           mutual exclusion, lock delays and session TTLs
//	watch.go          blocking queries: indexes never decrease, changes arrive in time
//	changes.go        a copy that follows the changes since a position equals the list at that index; a restore of
//	                  keys returns to an earlier list (changes_restore.go)
//	catalog.go        catalog reads miss no acknowledged registration
//	view.go           watchers, ?cached and DNS see only states of the catalog that their token may see (view_check.go)
//	explain.go        explanations name the true holder of a lock, and follow the rules for DNS
//	agent.go          services registered with an agent reach the catalog
//	token.go          created tokens work, deleted tokens stay deleted
//	service_token.go  no node becomes an instance of a service that its token does not allow
//	anonymous.go      default deny holds, and the ACL bootstrap never reopens
//	stale.go          stale reads never come from an empty state
//	snapshot.go       snapshots are complete, and a restore returns to the saved state
//
// Every error must be listed in errors.go.
//
// A restore or a peers.json recovery legitimately discards writes, so a run is divided into epochs, each with its own
// keys and records. A recovery interrupts all workloads; a restore interrupts those that depend on durability. The
// records of an interrupted epoch are checked, but its final state is not.
package workload
