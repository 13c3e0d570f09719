// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package memlock

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"
)

func TestFileMappings(t *testing.T) {
	got, err := fileMappings(`00400000-00500000 r-xp 00000000 fe:00 12 /usr/bin/a program (deleted)
00500000-00501000 rw-p 00100000 fe:00 12 /usr/bin/a program (deleted)
00501000-00502000 ---p 00101000 fe:00 12 /usr/bin/a program (deleted)
00502000-00600000 rw-p 00000000 00:00 0 
00700000-00800000 r--s 00000000 fe:00 13 /data/raft.db
`)
	want := []mapping{{0x400000, 0x100000, false, true}, {0x500000, 0x1000, true, false}}
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(mapping{})); diff != "" || err != nil {
		t.Errorf("%v\n%s", err, diff)
	}
}

func FuzzFileMappings(f *testing.F) {
	f.Add("00400000-00500000 r-xp 00000000 fe:00 12 /usr/bin/holdfast\n")
	f.Fuzz(func(t *testing.T, maps string) {
		found, _ := fileMappings(maps)
		for _, m := range found {
			if m.start+m.size <= m.start {
				t.Errorf("%+v is empty or wraps around", m)
			}
		}
	})
}

// TestProgram runs each case in a new process without CAP_IPC_LOCK.
func TestProgram(t *testing.T) {
	const variable = "MEMLOCK_TEST_CHILD"
	for name, tc := range map[string]struct {
		limit    uint64 // the hard limit; the soft limit is 0
		prepare  func() error
		locked   bool
		copied   bool
		unlocked bool
	}{
		"large limit": {limit: 8 << 20, locked: true, copied: true},
		"small limit": {limit: 512 << 10, locked: true, copied: true},
		"zero limit":  {copied: true},
		"MemoryDenyWriteExecute": {copied: true, prepare: func() error {
			return unix.Prctl(unix.PR_SET_MDWE, unix.PR_MDWE_REFUSE_EXEC_GAIN, 0, 0, 0)
		}},
		"copying fails": {copied: true, unlocked: true, prepare: func() error { return unix.Setrlimit(unix.RLIMIT_FSIZE, &unix.Rlimit{}) }},
	} {
		t.Run(name, func(t *testing.T) {
			if os.Getenv(variable) == "" {
				child := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.run=^"+t.Name()+"$")
				child.Env = append(os.Environ(), variable+"=1")
				if out, err := child.CombinedOutput(); err != nil {
					t.Errorf("%v\n%s", err, out)
				}
				return
			}
			runtime.LockOSThread() // capabilities belong to a thread
			if err := unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &new([2]unix.CapUserData)[0]); err != nil {
				t.Fatal(err)
			}
			if err := unix.Setrlimit(unix.RLIMIT_MEMLOCK, &unix.Rlimit{Max: tc.limit}); err != nil {
				t.Skip(err)
			}
			if tc.prepare != nil {
				if err := tc.prepare(); err != nil {
					t.Skip(err)
				}
			}
			go func() { // runs the code that is being replaced
				for t.Context().Err() == nil {
					runtime.GC()
				}
			}()
			r := Program()
			if r.Locked > 0 != tc.locked || r.Copied > 0 != tc.copied || r.Unlocked > 0 != tc.unlocked || (r.Problem("engine") != nil) != tc.unlocked {
				t.Errorf("%+v", r)
			}
			if found := onDisk(t); len(found) > 0 != tc.unlocked {
				t.Errorf("mappings that need the disk: %q", found)
			}
		})
	}
}

// onDisk lists the file mappings whose pages are in a disk's cache. A lock does not exempt them.
func onDisk(t *testing.T) (found []string) {
	t.Helper()
	smaps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Fatal(err)
	}
	var header string
	sizes := map[string]int{}
	for line := range strings.Lines(string(smaps)) {
		switch fields := strings.Fields(line); {
		case !strings.HasSuffix(fields[0], ":"):
			header = line
		case fields[0] != "VmFlags:":
			sizes[fields[0]], _ = strconv.Atoi(fields[1])
		case strings.Contains(header, " /") && !strings.Contains(header, "/memfd:") && strings.Contains(line, " rd ") &&
			sizes["Anonymous:"] < sizes["Size:"]:
			found = append(found, fmt.Sprint(header, line))
		}
	}
	return found
}
