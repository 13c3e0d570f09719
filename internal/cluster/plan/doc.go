// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package plan computes the operations that change a cluster to its configuration, and decides which changes are
// refused, which warnings are shown, and what an approved plan allows. It is pure: observations and configurations go in.
package plan
