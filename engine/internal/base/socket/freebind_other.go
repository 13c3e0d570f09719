// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build !linux

package socket

import "net"

// ListenNonlocal listens on a TCP address. Only Linux allows one that the machine does not have.
func ListenNonlocal(address string) (net.Listener, error) { return net.Listen("tcp", address) }
