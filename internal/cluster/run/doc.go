// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package run executes the operations of a plan, starting from nothing or from any state that an interrupted apply left.
// It stops a server only for an approved operation. It keeps nothing between two applies: each one observes the cluster.
package run
