// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package local

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// withoutDataDisk records a cluster whose only server has a side disk and no data disk.
func withoutDataDisk(t *testing.T, mode string) (f *fixture, side volume) {
	t.Helper()
	f = newFixture(t, false, "a")
	f.fstab = filepath.Join(t.TempDir(), "fstab")
	rec, err := f.prepare(nil, f.cluster)
	check(t, err)
	rec.Mode, rec.Nodes["a"] = mode, nodeRecord{Address: rec.Nodes["a"].Address, Made: true}
	side = f.volumes(rec, "a")[1]
	check(t, errors.Join(os.MkdirAll(side.point, 0o700), os.MkdirAll(f.disksDir(), 0o700), f.save(rec)))
	return f, side
}

func TestMissingMountIsNoLoss(t *testing.T) {
	for name, tc := range map[string]struct {
		mode string
		hide func(f *fixture) error
	}{
		"the directory": {modePlain, func(f *fixture) error {
			return errors.Join(os.RemoveAll(f.dir), os.WriteFile(f.fstab, []byte("/dev/sdb "+filepath.Dir(f.dir)+" ext4 nofail\n"), 0o600))
		}},
		"the images": {modeRoot, func(f *fixture) error {
			return os.WriteFile(f.fstab, []byte("# comment\n/dev/sda / ext4\n/dev/sdb "+f.disksDir()+"/ ext4\n"), 0o600)
		}},
		"a linked image": {modeRoot, func(f *fixture) error {
			return os.Symlink("/nonexistent/image", filepath.Join(f.disksDir(), "a-data1.img"))
		}},
		"a linked directory": {modePlain, func(f *fixture) error {
			return os.Symlink("/nonexistent/data", filepath.Join(f.nodeDir("a"), "data1"))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			f, _ := withoutDataDisk(t, tc.mode)
			if loss, err := f.Loss(t.Context(), f.cluster.ID); loss == nil || err != nil {
				t.Fatalf("a deleted disk: got %v, %v; want a loss", loss, err)
			}
			check(t, tc.hide(f))
			if loss, err := f.Loss(t.Context(), f.cluster.ID); loss != nil || !errors.Is(err, errHidden) {
				t.Errorf("got %v, %v; want %v", loss, err, errHidden)
			}
		})
	}
}

func TestResetChecksBeforeItDeletes(t *testing.T) {
	f, side := withoutDataDisk(t, modePlain)
	broken := f.cluster
	broken.Binary = f.recordPath()
	failure(t, f.Reset(t.Context(), broken, nil), errNotExecutable)
	_, err := os.Stat(side.point)
	check(t, err)
	check(t, f.Reset(t.Context(), f.cluster, nil))
	f.nothingLeft(t)
}

func TestResetSparesARunningEngine(t *testing.T) {
	t.Parallel()
	f := newFixture(t, false, "a")
	f.wipe(t, f.start(t, f.ensure(t), "a"))
	failure(t, f.Reset(t.Context(), f.cluster, nil), errEngineRuns)
	f.destroy(t)
}
