// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package publisher

import (
	"slices"
	"time"
)

// progressBytes is how much of an update a client node must read within timeout.
const progressBytes = 64 << 10

// A progressWriter fails a write that stalls, but not one that is merely large.
type progressWriter struct{ conn Conn }

// Write implements io.Writer.
func (w progressWriter) Write(b []byte) (written int, _ error) {
	for chunk := range slices.Chunk(b, progressBytes) {
		_ = w.conn.SetWriteDeadline(time.Now().Add(timeout)) // the write reports a broken connection
		n, err := w.conn.Write(chunk)
		if written += n; err != nil {
			return written, err
		}
	}
	return written, nil
}
