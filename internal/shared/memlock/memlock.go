// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package memlock makes the running program independent of the disk that it was loaded from.
//
// The kernel reads a program's pages on first use, and drops them again when it needs memory. If the disk is stalled, the
// thread that needs such a page blocks. Go cannot preempt a goroutine in a page fault, so the next garbage collection then
// stops every other goroutine too.
//
// [Program] replaces the program's file mappings with identical copies that no file on a disk backs. Unlike the file's pages,
// copies are not shared between processes. But mlock(2) alone is not enough: Linux has been seen to lose a few pages of a
// locked file mapping, and to read them from the disk again.
//
// It then locks the mappings, as far as RLIMIT_MEMLOCK allows. That keeps the copies out of swap space, and is the next best
// protection where a security policy forbids them. The heap and the stacks are not locked.
package memlock

import (
	"fmt"
	"strings"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// Result counts the bytes of the program's file mappings by how they are kept in memory. They are usually both copied and locked.
type Result struct {
	Locked, Copied int64
	// Unlocked bytes may still be read from the disk, and Err is the reason.
	Unlocked int64
	Err      error
}

// Program keeps the program and its shared libraries in memory. Only the first call has an effect.
func Program() Result { return program() }

var program = sync.OnceValue(lockProgram)

// Problem describes a failure for the log and the status of a process, which is "engine" or "agent". It is nil after a success.
func (r Result) Problem(process string) *api.Problem {
	if r.Err == nil {
		return nil
	}
	return &api.Problem{
		Kind: string(health.NotLocked), What: "the " + process + "'s program is not locked in memory, so a stalled boot disk can block it", Why: r.Err.Error(),
		Next: "Raise the limit on locked memory to 256 MiB (LimitMEMLOCK=256M in a systemd unit, or ulimit -l 262144) or grant CAP_IPC_LOCK, and restart the " + process,
	}
}

// mapping is a range of the address space.
type mapping struct {
	start, size          uintptr
	writable, executable bool
}

// fileMappings returns the readable, private file mappings in the text of /proc/self/maps. Shared mappings are data, such as a database.
func fileMappings(maps string) (found []mapping, err error) {
	for line := range strings.Lines(maps) {
		var start, end uintptr
		var mode, offset, device string
		var inode uint64
		if _, err := fmt.Sscanf(line, "%x-%x %s %s %s %d", &start, &end, &mode, &offset, &device, &inode); err != nil || len(mode) != 4 || end <= start {
			return nil, fmt.Errorf("unexpected line in /proc/self/maps: %q", line)
		}
		if inode != 0 && mode[0] == 'r' && mode[3] == 'p' {
			found = append(found, mapping{start, end - start, mode[1] == 'w', mode[2] == 'x'})
		}
	}
	return found, nil
}
