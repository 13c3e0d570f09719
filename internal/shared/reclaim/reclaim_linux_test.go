// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package reclaim

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestAfter(t *testing.T) {
	const size = 3*step + 1
	errSync := errors.New("sync failed")
	for name, tc := range map[string]struct {
		remove func(t *testing.T, file string) error
		want   int64
	}{
		"deleted": {func(_ *testing.T, file string) error { return os.Remove(file) }, 1},
		"replaced": {func(_ *testing.T, file string) error {
			return errors.Join(os.WriteFile(file+".new", nil, 0o600), os.Rename(file+".new", file))
		}, 1},
		"kept": {func(*testing.T, string) error { return nil }, size},
		"hard link": {func(_ *testing.T, file string) error {
			return errors.Join(os.Link(file, file+".link"), os.Remove(file))
		}, size},
		"not durable": {func(_ *testing.T, file string) error { return errors.Join(os.Remove(file), errSync) }, size},
		"being read": {func(t *testing.T, file string) error {
			f, err := os.Open(file)
			t.Cleanup(func() { _ = f.Close() })
			return errors.Join(err, os.Remove(file))
		}, size},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "file")
			if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Truncate(file, size)); err != nil {
				t.Fatal(err)
			}
			f := hold(file)
			if f == nil {
				t.Skip("the temporary directory is on neither ext4 nor XFS")
			}
			_ = f.Close()
			observer, err := os.OpenFile(file, unix.O_PATH, 0) // it cannot read, so it does not prevent a lease
			if err != nil {
				t.Fatal(err)
			}
			defer observer.Close()
			err = After(func() error { return tc.remove(t, file) }, file+".missing", file)
			if failed := name == "not durable"; failed != errors.Is(err, errSync) || !failed && err != nil {
				t.Errorf("got the error %v", err)
			}
			if info, err := observer.Stat(); err != nil || info.Size() != tc.want {
				t.Errorf("got %+v, %v; want %d bytes", info, err, tc.want)
			}
		})
	}
}
