// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package socket has the TCP operations that package net lacks: checking whether an address can be bound without accepting
// connections on it, listening on a non-local address, and reading the kernel's round-trip time.
package socket
