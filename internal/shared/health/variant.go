// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package health

// A Variant separates those findings of one kind that fire different alerts. Most findings have none. The values appear in
// metrics, and must not change.
type Variant string

// The variants, with their kinds.
const (
	Hanging    Variant = "hanging"     // FailedOver: a call on the data disk does not return
	KeepingUp  Variant = "keeping_up"  // FailedOver: the data disk is only slow
	RunningOut Variant = "running_out" // DiskFull, SideFull: the disk still has space, but not for long
	Disabled   Variant = "disabled"    // FailoverOff: the configuration does not ask for it
	BadSide    Variant = "bad_side"    // FailoverOff: the side disk is unhealthy
	Unready    Variant = "unready"     // Joining, Lagging: requests through the server fail
	Received   Variant = "received"    // LogCorrupt: entries differed when they arrived
	Overdue    Variant = "overdue"     // Backup: a whole interval has passed without one
)
