// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package login verifies bearer tokens for auth methods, and decides what their binding rules grant.
//
// It stores nothing. Compiling a method contacts no server: signing keys are fetched at the first login, and cached.
package login
