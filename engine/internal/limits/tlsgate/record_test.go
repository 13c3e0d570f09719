// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package tlsgate

import (
	"slices"
	"testing"
)

// FuzzFirstRecord checks that no read that completes a record, or follows one, passes without a turn.
func FuzzFirstRecord(f *testing.F) {
	f.Add([]byte(hello+hello), uint8(5))
	f.Add([]byte(hello), uint8(0))
	f.Add([]byte("GET / HTTP/1.1"), uint8(9))
	f.Fuzz(func(t *testing.T, stream []byte, size uint8) {
		var r firstRecord
		received := 0
		for part := range slices.Chunk(stream, 1+int(size)) {
			received += len(part)
			if r.incomplete(part) && received >= recordHeader+int(stream[3])<<8+int(stream[4]) {
				t.Fatalf("the record is incomplete after %d bytes", received)
			}
		}
	})
}
