// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package clustertest provides test fixtures: cluster specs, their machines, and an in-memory platform with fake
// agents.
package clustertest
