// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import "time"

// Limits are the configurable limits of a node. The zero value imposes none, other than those that follow from the limit
// of open files, and the default BodyTimeout.
type Limits struct {
	// Memory is how many bytes the node may use. It determines the default of DataQuota and MaxConns, and the size of
	// buffers. It is not detected here, because one process may run several nodes.
	Memory int64
	// DataQuota is the size of the data, in bytes, at which a leader refuses to add more.
	DataQuota int64
	// MaxConns limits all HTTP connections, and MaxConnsPerClient those from one IP address.
	MaxConns, MaxConnsPerClient int
	// BodyTimeout is how long a client may take to send a request; 30 s by default.
	BodyTimeout time.Duration

	// Read and Write limit request rates. With Permissive, requests above a rate are counted but not refused.
	Read, Write Rate
	Permissive  bool
}

// A Rate is a limit in requests per second. Zero is unlimited.
type Rate struct{ Total, PerClient int }

// DefaultBodyTimeout is the default of Limits.BodyTimeout.
const DefaultBodyTimeout = 30 * time.Second

const (
	// baseMemory is what a busy server needs in addition to its data.
	baseMemory = 256 << 20
	// connMemory is approximately what a connection with a blocking query occupies.
	connMemory = 32 << 10
)

// WithDefaults returns l with the limits that derive from Memory.
func (l Limits) WithDefaults() Limits {
	if l.DataQuota == 0 {
		l.DataQuota = max((l.Memory-baseMemory)/2, l.Memory/8) // a restore holds the old data and the new
	}
	if l.MaxConns == 0 {
		l.MaxConns = int(l.Memory / connMemory)
	}
	if l.BodyTimeout == 0 {
		l.BodyTimeout = DefaultBodyTimeout
	}
	return l
}
