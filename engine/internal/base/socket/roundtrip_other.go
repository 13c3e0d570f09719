// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build !linux

package socket

import (
	"net"
	"time"
)

// RoundTrip returns the kernel's round-trip time of a TCP connection, which is available on Linux only.
func RoundTrip(net.Conn) (rtt time.Duration, ok bool) { return 0, false }

// AckPromptly has an effect on Linux only.
func AckPromptly(net.Conn) {}

// SinceSent returns 0, because only Linux reports how long a connection has sent no data.
func SinceSent(net.Conn) time.Duration { return 0 }

// MaxSegment returns 0, because only Linux reports the size of segments.
func MaxSegment(net.Conn) int { return 0 }
