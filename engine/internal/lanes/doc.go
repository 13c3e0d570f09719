// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package lanes has many connections of a program share one.
//
// A program that has many requests under way at once has a connection for each
// of them, and each request and answer costs both ends a system call to send and
// another to receive. Over a trunk, what many lanes send at the same time leaves
// and arrives together.
//
//	trunk = frame*
//	frame  0      4        8
//	      ┌──────┬────────┬───────┐
//	      │ lane │ length │ bytes │   numbers little-endian, length at most 65536
//	      └──────┴────────┴───────┘
//
// A lane begins with its first frame and ends with one of length 0. Only the end
// that has made the connection begins lanes; it numbers them from 1 on.
//
// There is no flow control for each lane: whoever leaves inBytes of one unread
// has all others wait. So a lane is for what is short and read at once. Libraries
// such as yamux have it, and send each piece by itself.
//
// How two ends agree on a trunk is told by HTTP: the client asks for any path
// with "Connection: Upgrade, Holdfast-Lanes" and "Upgrade: holdfast-lanes", and a server
// that has room for it answers 101 with the number of lanes in the header Holdfast-Lanes.
//
// There is no trunk through a proxy: it would neither see nor change the requests on it.
// A proxy shows by writing Connection anew, as HTTP has it do, or by naming itself.
package lanes

// What the two ends say to each other before there is a trunk.
const (
	Protocol = "holdfast-lanes"
	// Connection is the value of that header in the question.
	Connection = "Upgrade, " + RoomHeader
	// RoomHeader has how many lanes may be open at once.
	RoomHeader = "Holdfast-Lanes"
)
