// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package enginebinary

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// replace replaces a binary by renaming a new file over it, as an upload or a package manager does.
func replace(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path+".upload", []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path+".upload", path); err != nil {
		t.Fatal(err)
	}
}

func TestProgram(t *testing.T) {
	dir, own := t.TempDir(), t.TempDir()
	source := filepath.Join(dir, "holdfast")
	replace(t, source, "1")
	p := New(source, own)
	want := func(text string, newer, trial bool) {
		t.Helper()
		got, err := os.ReadFile(p.Path())
		if err != nil || string(got) != text {
			t.Errorf("the engine's binary is %q, %v; want %q", got, err, text)
		}
		if is, err := p.Newer(); is != newer || err != nil {
			t.Errorf("newer: %t, %v", is, err)
		}
		if is := !p.Trial().IsZero(); is != trial {
			t.Errorf("on trial: %t", is)
		}
	}
	do := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	take := func(other bool) {
		t.Helper()
		if is, err := p.Take(); is != other || err != nil {
			t.Errorf("taken: %t, %v", is, err)
		}
	}
	do(p.Ensure(0))
	want("1", false, false)
	replace(t, source, "2")
	want("1", true, false) // a crashed engine would restart with version 1
	do(p.Ensure(0))
	want("1", true, false)
	take(true)
	want("2", false, true)
	replace(t, source, "3") // while version 2 is still on trial
	take(true)
	want("3", false, true)
	do(p.Rollback())
	want("1", true, false)
	do(p.Offer()) // version 3 was refused
	want("1", true, false)
	take(true)
	do(p.Keep())
	want("3", false, false)
	take(false)
	want("3", false, false)
	replace(t, source, "3") // same content
	want("3", false, false)
	replace(t, source, "4") // different content of the same size
	want("3", true, false)
	do(p.Offer())
	want("4", false, true)
	do(Remove(own))
	if left, err := os.ReadDir(own); len(left) > 0 || err != nil {
		t.Errorf("left: %v, %v", left, err)
	}
}

// If the agent was upgraded while its engine runs, the old binary exists only as the executable of that process, and
// Ensure copies it from there.
func TestProgramOfProcess(t *testing.T) {
	dir := t.TempDir()
	source := filepath.Join(dir, "holdfast")
	sleep, err := exec.LookPath("sleep")
	if err != nil {
		t.Fatal(err)
	}
	old, err := os.ReadFile(sleep)
	if err != nil {
		t.Fatal(err)
	}
	replace(t, source, string(old))
	engine := exec.Command(source, "60")
	if err := engine.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = engine.Process.Kill(), engine.Wait() }()
	replace(t, source, "new")
	p := New(source, dir)
	if err := p.Ensure(engine.Process.Pid); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(p.Path()); err != nil || string(got) != string(old) {
		t.Errorf("got %d bytes, %v; want the executable of the process", len(got), err)
	}
	gone := New(source, t.TempDir())
	if err := gone.Ensure(1 << 30); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(gone.Path()); err != nil || string(got) != "new" {
		t.Errorf("exited engine: got %q, %v; want the agent's binary", got, err)
	}
}

func TestUnusableDirectory(t *testing.T) {
	source := filepath.Join(t.TempDir(), "holdfast")
	replace(t, source, "1")
	p := New(source, filepath.Join(t.TempDir(), "missing")) // the directory does not exist
	if err := p.Ensure(0); err != nil || p.Path() != source {
		t.Errorf("%s, %v", p.Path(), err)
	}
	if taken, err := p.Take(); taken || err != nil {
		t.Errorf("%t, %v", taken, err)
	}
}
