// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package socket checks whether a TCP address can be bound, without accepting connections on it.
package socket
