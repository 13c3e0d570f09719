// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package links

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
)

func TestBoard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var samples atomic.Int32
		var delay atomic.Int64
		b := &board{sample: func() relay.Status {
			samples.Add(1)
			time.Sleep(time.Duration(delay.Swap(0)))
			return relay.Status{Ready: true}
		}}
		expect := func(after time.Duration, want string) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			if got, _ := b.read(); got != want+"\n" {
				t.Errorf("the status is %q, want %s", got, want)
			}
		}
		leaveFirst, leaveSecond := b.join(), b.join()
		expect(10*sampleInterval, `{"ready":true}`)
		if n := samples.Load(); n != 11 {
			t.Errorf("two readers caused %d samples in ten intervals", n)
		}
		leaveFirst()
		delay.Store(int64(time.Minute))
		expect(sampleInterval+sampleTimeout, `{}`)
		expect(time.Minute, `{"ready":true}`)
		leaveSecond()
		samples.Store(0)
		time.Sleep(time.Minute)
		if n := samples.Load(); n != 0 {
			t.Errorf("%d samples without a reader", n)
		}
	})
}
