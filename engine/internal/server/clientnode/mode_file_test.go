// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
)

func TestStartMode(t *testing.T) {
	version1, err := os.ReadFile(filepath.Join("testdata", modeFile))
	if err != nil {
		t.Fatal(err)
	}
	allow := string(version1)
	dir := t.TempDir()
	if err := writeMemory(dir, memory{mode: aclOff}); err != nil {
		t.Fatal(err)
	}
	unheard, err := os.ReadFile(filepath.Join(dir, modeFile))
	if err != nil {
		t.Fatal(err)
	}
	for name, tc := range map[string]struct {
		file, text string
		block      acl.Config
		secured    bool
		want       aclMode
	}{
		"new":                  {want: aclOff},
		"new, secured":         {secured: true, want: aclDeny},
		"never heard":          {file: modeFile, text: string(unheard), want: aclOff},
		"never heard, secured": {file: modeFile, text: string(unheard), secured: true, want: aclDeny},
		"remembered":           {file: modeFile, text: allow, secured: true, want: aclAllow},
		"stricter block":       {file: modeFile, text: allow, block: acl.Config{Enabled: true, Deny: true}, want: aclDeny},
		"edited":               {file: modeFile, text: strings.Replace(allow, "allow", "off", 1), want: aclDeny},
		"empty":                {file: modeFile, want: aclDeny},
		"later version":        {file: modeFile, text: `{"Version": 2, "Mode": "off"}`, want: aclDeny},
		"files before 0.4.0":   {file: gossip.MemoryFile, want: aclDeny},
	} {
		c := &Client{log: hclog.NewNullLogger(), cfg: Options{Dir: t.TempDir(), AssumeNoACLs: !tc.secured}}
		c.cfg.Restrictions.ACL = tc.block
		if tc.file != "" {
			if err := os.WriteFile(filepath.Join(c.cfg.Dir, tc.file), []byte(tc.text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got := c.startMemory().mode; got != tc.want {
			t.Errorf("%s: the mode is %s, want %s", name, modeNames[got], modeNames[tc.want])
		}
	}
}

// Even if a save fails, the next start is not more permissive than the mode that was to be saved.
func TestFailedSaveFailsClosed(t *testing.T) {
	for _, last := range []memory{{mode: aclOff}, {mode: aclOff, heard: true}, {mode: aclAllow, heard: true}, {mode: aclDeny, heard: true}} {
		for mode := range aclOff + 1 {
			c := &Client{log: hclog.NewNullLogger(), cfg: Options{Dir: t.TempDir(), AssumeNoACLs: true}}
			if err := errors.Join(c.saveMemory(last), os.MkdirAll(filepath.Join(c.cfg.Dir, modeFile+".new", "obstacle"), 0o700)); err != nil {
				t.Fatal(err)
			}
			err := c.saveMemory(memory{mode: mode, heard: true})
			if got := c.startMemory().mode; err == nil || got > mode {
				t.Errorf("from %+v to %s: the next start has the mode %s, and the error is %v", last, modeNames[mode], modeNames[got], err)
			}
		}
	}
}
