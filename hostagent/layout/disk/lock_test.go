// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package disk

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestLockWaitsBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		first, err := lock(t.Context(), dir)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := lock(t.Context(), dir); !errors.Is(err, ErrBusy) {
			t.Errorf("a lock that stays held: got %v, want ErrBusy", err)
		}
		time.AfterFunc(time.Second, func() { _ = first.Close() })
		second, err := lock(t.Context(), dir)
		if err != nil {
			t.Fatalf("a lock that is released after a second: %v", err)
		}
		if err := second.Close(); err != nil {
			t.Error(err)
		}
	})
}
