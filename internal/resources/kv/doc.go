// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package kv implements the resource holdfast_kv, which manages one key. It reaches the cluster either through the
// nodes' communicators or directly with the provider's certificate and token.
//
// Every write is a check-and-set on the modify index in the state, so it never overwrites another client's later write.
// If the response to a write is lost, the key is read back: either the write took effect, or it is reported as an
// error. An unresponsive cluster causes only a warning during a refresh, so that a plan to repair the cluster can still
// succeed.
//
// In a cluster that was created from a snapshot, a resource adopts its restored key (adopt.go).
package kv
