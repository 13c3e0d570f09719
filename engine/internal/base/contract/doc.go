// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package contract declares the types, errors and limits that the engine's layers share. It depends on neither
// raft nor HTTP. Packages httpapi and node re-export what is part of their public API.
package contract
