// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build !linux || race

package socket

import "net"

// Quiet returns conn. The race detector has to see the calls of package net: they order what two ends do.
func Quiet(conn net.Conn) net.Conn { return conn }
