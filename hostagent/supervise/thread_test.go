// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package supervise

import (
	"errors"
	"os"
	"strconv"
	"testing"
)

// Threads and processes share one range of IDs, so a recorded PID may belong to a thread after a reboot.
func TestPIDReusedByAThread(t *testing.T) {
	tasks, err := os.ReadDir("/proc/self/task")
	if err != nil {
		t.Fatal(err)
	}
	for _, task := range tasks {
		tid, err := strconv.Atoi(task.Name())
		if err != nil || tid == os.Getpid() {
			continue
		}
		if _, err := Open(Identity{PID: tid}); !errors.Is(err, ErrGone) {
			t.Errorf("thread %d: got %v, want %v", tid, err, ErrGone)
		}
		return
	}
	t.Fatal("the process has only one thread")
}
