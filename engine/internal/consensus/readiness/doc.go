// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package readiness decides whether a server's state is recent enough to be served: whether the server has caught up
// since it started (CatchUp), whether it is still in contact with a leader (Contact), and how far it is behind (Lag).
// It also decides whether a leader's links let a majority write (Voters).
// It stores nothing on disk and starts no goroutines.
package readiness
