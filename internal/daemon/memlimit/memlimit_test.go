// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package memlimit

import (
	"io/fs"
	"testing"
	"testing/fstest"
)

func TestDetect(t *testing.T) {
	const cgroup, unit = "proc/self/cgroup", "sys/fs/cgroup/system.slice/holdfast.service/"
	for name, tc := range map[string]struct {
		files map[string]string
		want  Limit
	}{
		"no limit":  {map[string]string{cgroup: "0::/system.slice/holdfast.service\n", unit + "memory.max": "max\n"}, Limit{4 << 30, Machine}},
		"unit":      {map[string]string{cgroup: "0::/system.slice/holdfast.service\n", unit + "memory.max": "2000\n", unit + "memory.high": "1000\n"}, Limit{1000, Cgroup}},
		"slice":     {map[string]string{cgroup: "0::/system.slice/holdfast.service\n", unit + "memory.max": "2000\n", "sys/fs/cgroup/system.slice/memory.max": "500\n"}, Limit{500, Cgroup}},
		"container": {map[string]string{cgroup: "4:memory:/docker/1f\n3:cpu:/\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "3000\n"}, Limit{3000, Cgroup}},
		"version 1 without a limit": {
			map[string]string{cgroup: "4:memory:/\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n"}, Limit{4 << 30, Machine},
		},
		"ulimit":     {map[string]string{"proc/self/limits": "Max file size   1   1   bytes\nMax data size   536870912   unlimited   bytes\n"}, Limit{512 << 20, Rlimit}},
		"unreadable": {map[string]string{"proc/meminfo": ""}, Limit{}},
	} {
		root := fstest.MapFS{"proc/meminfo": {Data: []byte("MemTotal:        4194304 kB\nMemFree: 1 kB\n")}}
		for file, text := range tc.files {
			root[file] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := Detect(root); got != tc.want {
			t.Errorf("%s: got %v, want %v", name, got, tc.want)
		}
	}
}

func FuzzDetect(f *testing.F) {
	f.Add("0::/a/../../b\n4:memory:c\nMemTotal: 9007199254740992 kB\nMax data size -1")
	f.Fuzz(func(t *testing.T, text string) {
		file := &fstest.MapFile{Data: []byte(text)}
		var root fs.FS = fstest.MapFS{"proc/meminfo": file, "proc/self/limits": file, "proc/self/cgroup": file, "sys/fs/cgroup/memory.max": file}
		if got := Detect(root); got.Bytes < 0 || (got.Bytes == 0) != (got.Source == "") {
			t.Errorf("got %v", got)
		}
	})
}
