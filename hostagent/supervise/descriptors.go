// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package supervise

import (
	"os"
	"strconv"
	"syscall"
)

// CloseOnExec sets close-on-exec on the descriptors that this process inherited. Its children outlive it, and would
// otherwise keep its parent's locks or pipes open. Go sets the flag only on descriptors that it opens itself.
func CloseOnExec() error {
	open, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return err
	}
	const standard = 2 // the standard streams are set explicitly for each child
	for _, entry := range open {
		if fd, err := strconv.Atoi(entry.Name()); err == nil && fd > standard {
			syscall.CloseOnExec(fd)
		}
	}
	return nil
}
