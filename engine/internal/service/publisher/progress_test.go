// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package publisher

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func TestWriteLastsWhileItProgresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer near.Close()
		go func() {
			for range 4 {
				time.Sleep(timeout - time.Second)
				_, _ = io.CopyN(io.Discard, near, progressBytes) // the writer counts the bytes
			}
		}()
		if n, err := (progressWriter{far}).Write(make([]byte, 5*progressBytes)); n != 4*progressBytes || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("wrote %d bytes, with the error %v", n, err)
		}
	})
}
