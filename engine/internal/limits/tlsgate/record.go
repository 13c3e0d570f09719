// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package tlsgate

import "encoding/binary"

// A TLS record starts with its type (1 byte), a version (2) and the length of the rest (2, big-endian).
const (
	recordHeader    = 5
	handshakeRecord = 22
)

// A firstRecord follows the arrival of a connection's first TLS record. That usually takes several reads, of which only the last
// causes work. A turn for each would send the handshake to the end of the queue again.
type firstRecord struct {
	started bool
	missing int
}

// incomplete takes the bytes of a read, and reports whether the record is known to need more.
func (r *firstRecord) incomplete(b []byte) bool {
	if !r.started && len(b) >= recordHeader && b[0] == handshakeRecord {
		r.missing = recordHeader + int(binary.BigEndian.Uint16(b[3:]))
	}
	r.started = true
	r.missing = max(r.missing-len(b), 0)
	return r.missing > 0
}
