// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package simdisk

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/chance"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newDisk(t *testing.T) *Disk {
	d := New(TempDir(t), Options{Volatile: true})
	t.Cleanup(d.Close)
	return d
}

func cutPower(t *testing.T, d *Disk, loss Loss) {
	Set{d}.Detach(loss, func() {})
	must(t, d.Attach())
}

func contents(t *testing.T, fsys vfs.FS, dir string) map[string]string {
	names, err := fsys.List(dir)
	must(t, err)
	all := map[string]string{}
	for _, name := range names {
		content, err := vfs.ReadAll(fsys.Open, filepath.Join(dir, name))
		must(t, err)
		all[name] = string(content)
	}
	return all
}

// drawCall returns a random call on one of three files, which may fail.
func drawCall(rnd *rand.Rand, dir string) func(vfs.FS) error {
	names := chance.Shuffled(rnd, []string{dir + "/a", dir + "/b", dir + "/c"})
	at := rnd.Int64N(3 * sectorSize)
	data := bytes.Repeat([]byte{byte('a' + rnd.IntN(26))}, 1+rnd.IntN(2*sectorSize))
	onFile := func(call func(vfs.File) error) func(vfs.FS) error {
		return func(fsys vfs.FS) error {
			f, err := fsys.OpenReadWrite(names[0])
			if err != nil {
				f, err = fsys.Create(names[0])
			}
			if err != nil {
				return err
			}
			return errors.Join(call(f), f.Close())
		}
	}
	write := onFile(func(f vfs.File) error {
		_, err := f.WriteAt(data, at)
		return err
	})
	return chance.Pick(rnd, write, write, onFile(vfs.File.SyncData), onFile(vfs.File.SyncData),
		onFile(func(f vfs.File) error { return f.Allocate(at + 1) }),
		onFile(func(f vfs.File) error { return vfs.Truncate(f, at) }),
		func(fsys vfs.FS) error { return fsys.Rename(names[0], names[1]) },
		func(fsys vfs.FS) error { return fsys.Remove(names[0]) },
		func(fsys vfs.FS) error { return fsys.SyncDir(dir) },
	)
}

// The file system in memory, against which the log stores are tested, is an independent model of a power cut.
func TestPowerCutAgreesWithTheModel(t *testing.T) {
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		d := newDisk(t)
		model := vfstest.NewMem(d.dir)
		for range 30 {
			call := drawCall(rnd, d.dir)
			if got, want := call(vfs.OS{}), call(model); (got == nil) != (want == nil) {
				t.Fatalf("seed %d: got %v, want %v", seed, got, want)
			}
			if chance.OneIn(rnd, 10) { // a kill flushes nothing, and the dead process changes nothing
				Set{d}.Detach(nil, func() {})
				_ = drawCall(rnd, d.dir)(vfs.OS{})
				must(t, d.Attach())
			}
		}
		cutPower(t, d, LoseAll)
		if diff := cmp.Diff(contents(t, model.CrashClone(vfstest.LoseAll()), d.dir), contents(t, vfs.OS{}, d.dir)); diff != "" {
			t.Fatalf("seed %d:\n%s", seed, diff)
		}
	}
}

func TestFailedSyncLosesItsDataUnlessItIsWrittenAgain(t *testing.T) {
	for rewrite, want := range map[bool]string{false: "old", true: "new"} {
		d := newDisk(t)
		must(t, vfs.WriteFileAtomic(vfs.OS{}, d.dir+"/a", []byte("old")))
		f, err := vfs.OS{}.OpenReadWrite(d.dir + "/a")
		must(t, err)
		d.Impair(baddisk.Impairment{Fault: baddisk.WriteError, Calls: baddisk.Syncs, Errors: 1})
		_, err = f.WriteAt([]byte("new"), 0)
		must(t, err)
		if err := f.SyncData(); !errors.Is(err, syscall.EIO) {
			t.Fatalf("the first sync returned %v", err)
		}
		if rewrite {
			must(t, vfs.Rewrite(f, 0, 3))
		}
		must(t, errors.Join(f.SyncData(), f.Close()))
		cutPower(t, d, KeepAll)
		if got := contents(t, vfs.OS{}, d.dir)["a"]; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestBadSectorSparesOnlyADeadProcess(t *testing.T) {
	d := newDisk(t)
	d.CheckSectors()
	path, content := d.dir+"/a", bytes.Repeat([]byte("a"), 100)
	must(t, vfs.WriteFileAtomic(vfs.OS{}, path, content))
	harm := baddisk.DrawHarm(rand.New(rand.NewPCG(1, 1)), baddisk.ReadError, content)
	must(t, harm.ApplyTo(path))
	expectRead := func(reader string, want error) {
		t.Helper()
		f, err := vfs.OS{}.OpenReadWrite(path)
		must(t, err)
		_, err = f.ReadAt(make([]byte, len(content)), 0)
		if !errors.Is(err, want) {
			t.Errorf("%s got %v, want %v", reader, err, want)
		}
		must(t, f.Close())
	}

	expectRead("the running process", syscall.EIO)
	Set{d}.Detach(nil, func() {})
	expectRead("the dead process", nil)
	must(t, d.Attach())
	expectRead("the next process", syscall.EIO)
}

func TestFilesFillTheDisk(t *testing.T) {
	d := newDisk(t)
	d.Resize(1000)
	write := func(name string) error { return vfs.WriteFileAtomic(vfs.OS{}, d.dir+name, make([]byte, 600)) }
	must(t, write("/a"))
	if total, free := d.Size(); total != 1000 || free != 400 {
		t.Errorf("%d of %d bytes are free", free, total)
	}
	if err := write("/b"); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("a file that does not fit: %v", err)
	}
	must(t, vfs.OS{}.Remove(d.dir+"/a"))
	must(t, write("/b"))
}

func TestDelays(t *testing.T) {
	for how, want := range map[baddisk.Impairment]time.Duration{
		{Fault: baddisk.Stall}:                                         time.Minute,
		{Fault: baddisk.Stall, Calls: baddisk.Syncs}:                   time.Minute,
		{Fault: baddisk.Stall, Calls: baddisk.Reads}:                   0,
		{Fault: baddisk.Pauses}:                                        baddisk.PauseTime,
		{Fault: baddisk.Slow}:                                          2 * baddisk.SlowFlush,
		{Fault: baddisk.Slow, Flush: time.Second, Period: time.Second}: time.Second,
	} {
		synctest.Test(t, func(t *testing.T) {
			d := newDisk(t)
			end := d.Impair(how)
			time.AfterFunc(time.Minute, func() { end() })
			began := time.Now()
			must(t, vfs.WriteFileAtomic(vfs.OS{}, d.dir+"/a", nil))
			if took, felt := time.Since(began), end(); took != want || felt != (want > 0) {
				t.Errorf("%+v: took %v of virtual time, want %v; felt: %t", how, took, want, felt)
			}
		})
	}
}
