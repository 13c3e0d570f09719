// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build !linux

package socket

import "net"

// PeerClosed returns false, because only Linux reports a close before the remaining data has been read.
func PeerClosed(net.Conn) bool { return false }
