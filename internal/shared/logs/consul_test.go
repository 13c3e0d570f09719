// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logs

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

func openWithOptions(t *testing.T, fsys vfs.FS, o options.Options) *bench {
	t.Helper()
	b, c := &bench{t: t, fs: fsys}, Default()
	_, err := c.AddOptions(&o)
	if err == nil {
		b.logs, err = Open(c, Options{Name: "holdfast", Level: hclog.Debug, Stderr: &b.stderr, FS: fsys})
	}
	if err != nil {
		t.Fatal(err)
	}
	b.log = b.logs.Logger()
	return b
}

// Each case logs one line an hour from midnight, five times. The files of other programs stay.
func TestLogFileRotation(t *testing.T) {
	for name, tc := range map[string]struct {
		options options.Options
		lines   []int // in each file, the oldest first
	}{
		"defaults":   {options.Options{}, []int{5}},
		"duration":   {options.Options{LogRotateDuration: "2h"}, []int{2, 2, 1}},
		"bytes":      {options.Options{LogRotateBytes: 1}, []int{1, 1, 1, 1, 1}},
		"two files":  {options.Options{LogRotateBytes: 1, LogRotateMaxFiles: 2}, []int{1, 1, 1}},
		"no archive": {options.Options{LogRotateDuration: "3h", LogRotateMaxFiles: -1}, []int{2}},
	} {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(10 * 365 * 24 * time.Hour) // names sort by time only while they have the same number of digits
			disk := vfstest.NewMem("/d")
			if err := vfs.WriteFileAtomic(disk, "/d/consul-1.log", nil); err != nil {
				t.Fatal(err)
			}
			tc.options.LogFile = "/d/"
			b := openWithOptions(t, disk, tc.options)
			for i := range 5 {
				b.lines(i, 1)
				b.flush()
				time.Sleep(time.Hour)
			}
			b.close()
			names, err := disk.List("/d")
			if err != nil {
				t.Fatal(err)
			}
			var lines []int
			for _, file := range names {
				lines = append(lines, strings.Count(content(t, disk, "/d/"+file), "\n"))
			}
			if diff := cmp.Diff(append([]int{0}, tc.lines...), lines); diff != "" || names[len(names)-1] != "consul.log" {
				t.Errorf("%s: %v\n%s", name, names, diff)
			}
		})
	}
}

func TestLogFileOfAnEarlierPeriodIsRotated(t *testing.T) {
	dir := t.TempDir()
	path, old := filepath.Join(dir, "agent.txt"), time.Now().Add(-48*time.Hour)
	if err := os.WriteFile(path, []byte("old\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(path, old, old); err != nil {
		t.Fatal(err)
	}
	b := openWithOptions(t, vfs.OS{}, options.Options{LogFile: path, LogJSON: new(true)})
	b.log.Info("new")
	b.close()
	rotated, _ := filepath.Glob(filepath.Join(dir, "agent-*.txt"))
	if got := content(t, vfs.OS{}, path); len(rotated) != 1 || !strings.HasPrefix(got, `{"@level":"info","@message":"new"`) || got != b.stderr.String() {
		t.Errorf("rotated: %v; the file has %q, and standard error %q", rotated, got, b.stderr.String())
	}
}

// A blocked call would end the test with a deadlock.
func TestLogFileNeverBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfstest.NewStall(vfstest.NewMem("/d"))
		b := openWithOptions(t, disk, options.Options{LogFile: "/d/a.log"})
		defer b.close()
		defer disk.Release()
		disk.Hang(vfstest.Match{Kind: vfstest.Write, Name: "a.log"}, vfstest.Before)
		b.lines(0, 1000)
		time.Sleep(time.Minute)
		if problems := b.logs.Problems(); len(problems) != 1 || strings.Count(b.stderr.String(), "\n") != 1000 {
			t.Errorf("the problems are %v, or standard error lacks lines", problems)
		}
	})
}

func TestUnwritableLogFileIsOnlyReported(t *testing.T) {
	path := t.TempDir()
	b := openWithOptions(t, vfs.OS{}, options.Options{LogFile: path})
	b.flush()
	if problems := b.logs.Problems(); len(problems) != 1 || !strings.Contains(problems[0].What, path) {
		t.Errorf("the problems are %v", problems)
	}
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	b.log.Info("repaired")
	b.flush()
	if problems := b.logs.Problems(); len(problems) != 0 {
		t.Errorf("after the repair, the problems are %v", problems)
	}
	b.close()
	if got := b.stderr.String(); !strings.Contains(got, "a log sink is failing: sink=log_file") {
		t.Errorf("standard error has %q", got)
	}
}

func TestLogFileKeepsTheLinesOfOtherWriters(t *testing.T) {
	options := options.Options{LogFile: filepath.Join(t.TempDir(), "a.log"), LogRotateDuration: "876000h"}
	for _, b := range []*bench{openWithOptions(t, vfs.OS{}, options), openWithOptions(t, vfs.OS{}, options)} {
		b.log.Info("line")
		b.close()
	}
	if got := content(t, vfs.OS{}, options.LogFile); strings.Count(got, "line\n") != 2 {
		t.Errorf("the file has %q", got)
	}
}

// The link leads to a pipe, as /dev/stdout does in a container.
func TestLogFileMayBeAPipe(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Close() }()
	link := filepath.Join(t.TempDir(), "stdout")
	if err := os.Symlink(fmt.Sprint("/dev/fd/", w.Fd()), link); err != nil {
		t.Fatal(err)
	}
	b := openWithOptions(t, vfs.OS{}, options.Options{LogFile: link, LogRotateBytes: 1, LogRotateDuration: "1ns"})
	b.lines(0, 100)
	b.close()
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(r); err != nil || strings.Count(string(got), "\n") != 100 {
		t.Errorf("the pipe has %q (%v)", got, err)
	}
}

func TestLogFileOfAFileGroup(t *testing.T) {
	for filter, ignored := range map[string]bool{"INFO": true, "NONE": false} {
		c, err := Parse([]byte("{file-defaults: {dir: /d}, sinks: {file-groups: {default: {filter: "+filter+"}}}}"), "/")
		if err != nil {
			t.Fatal(err)
		}
		warnings, err := c.AddOptions(&options.Options{LogFile: "/d/holdfast.log"})
		if err != nil || (len(warnings) == 1) != ignored || (len(c.Files) == 1) != ignored {
			t.Errorf("%s: %d files, the warnings %q and the error %v", filter, len(c.Files), warnings, err)
		}
	}
}
