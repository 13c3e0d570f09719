// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/iohook"
)

func TestMemory(t *testing.T) {
	dir := t.TempDir()
	if m, err := loadMembers(dir); err != nil || len(m.Members) > 0 {
		t.Errorf("without a file: %v %v", m, err)
	}
	want := savedMembers{Version: memoryVersion, Left: true, Members: []Seed{{"b", "10.0.0.2:8300"}}}
	if err := memoryFile.Save(dir, want); err != nil {
		t.Fatal(err)
	}
	if got, err := loadMembers(dir); err != nil || !cmp.Equal(got, want) {
		t.Errorf("%v %v", got, err)
	}
	for name, text := range map[string]string{"cut off": `{"version": 1, "mem`, "newer": `{"version": 2}`, "empty": "", "huge": strings.Repeat(" ", maxMemory+1)} {
		if err := os.WriteFile(filepath.Join(dir, MemoryFile), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if m, err := loadMembers(dir); err == nil || len(m.Members) > 0 {
			t.Errorf("%s: %v %v", name, m, err)
		}
	}
}

func TestUnreadableMemoryIsNotMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		want := []Seed{{"b", "127.0.0.2:8300"}}
		if err := memoryFile.Save(dir, savedMembers{Members: want}); err != nil {
			t.Fatal(err)
		}
		heal := iohook.Install(dir, func(c iohook.Call) error {
			if c.Op != iohook.Read {
				t.Errorf("%s %s, although the file could not be read", c.Op, c.Path)
			}
			return syscall.EIO
		})
		if _, err := RememberedAddresses(dir, false); !errors.Is(err, syscall.EIO) {
			t.Errorf("RememberedAddresses: %v", err)
		}
		if _, err := IgnoredOutgoing(dir); !errors.Is(err, syscall.EIO) {
			t.Errorf("IgnoredOutgoing: %v", err)
		}

		p := &Pool{cfg: Config{Dir: dir, Probe: time.Second}, log: hclog.NewNullLogger(), stop: make(chan struct{})}
		go p.saveMembers()
		defer close(p.stop)
		synctest.Sleep(3 * time.Second)
		heal()
		synctest.Sleep(2 * time.Second)
		if got := p.savedSeeds(); !cmp.Equal(got, want) {
			t.Errorf("once the file is readable, the pool has %v, want %v", got, want)
		}
	})
}

func TestMemoryThatStaysUnreadableIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		if err := memoryFile.Save(dir, savedMembers{Members: []Seed{{"b", "127.0.0.2:8300"}}}); err != nil {
			t.Fatal(err)
		}
		heal := iohook.Install(dir, func(c iohook.Call) error {
			if c.Op == iohook.Read {
				return syscall.EIO
			}
			return nil
		})
		p := &Pool{cfg: Config{Dir: dir, Probe: time.Second}, log: hclog.NewNullLogger(), stop: make(chan struct{}), dirty: make(chan struct{}, 1)}
		p.memberSet.Store(&memberSet{members: []Member{{Name: "c", Address: "127.0.0.3:8300", Status: Alive}}})
		p.dirty <- struct{}{}
		go p.saveMembers()
		defer close(p.stop)
		synctest.Sleep((memoryRetries + 1) * time.Second)
		heal()
		if got, err := RememberedAddresses(dir, false); err != nil || !cmp.Equal(got, []string{"127.0.0.3:8300"}) {
			t.Errorf("the file has %v, %v, want the current member", got, err)
		}
	})
}
