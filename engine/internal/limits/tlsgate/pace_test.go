// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package tlsgate

import (
	"errors"
	"io"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestReadWaitsForAFullBatch(t *testing.T) {
	for name, tc := range map[string]struct {
		paced    bool
		yielding int
		waits    bool
	}{
		"a client node in a burst": {true, paceBatch, true},
		"the batch has space":      {true, paceBatch - 1, false},
		"a server in a burst":      {false, paceBatch, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			near, conn := accept(0, Options{})
			conn.responded.Store(true)
			if tc.paced {
				conn.Pace()
			}
			for range tc.yielding {
				conn.listener.pacer.yielding.enter(t.Context())
			}
			_ = near.Close()
			result := make(chan error, 1)
			go func() {
				_, err := conn.Read(make([]byte, 1))
				result <- err
			}()
			synctest.Wait()
			if waits := len(result) == 0; waits != tc.waits {
				t.Errorf("%s: the reader waits: %t", name, waits)
			}
			if err := <-result; !errors.Is(err, io.EOF) { // at the latest after maxPace
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

func TestBurstLetsOtherGoroutinesRun(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	p := pacer{yielding: make(line, paceBatch)}
	var ran atomic.Bool
	var other sync.WaitGroup
	defer other.Wait()
	other.Go(func() { ran.Store(true) })
	for range 10 * paceBatch {
		p.await(t.Context())
	}
	if !ran.Load() {
		t.Error("ten batches of reads have overtaken a runnable goroutine")
	}
}
