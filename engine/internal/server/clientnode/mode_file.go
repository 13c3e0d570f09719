// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/statefile"
)

// modeFile, in the node's directory, has the node's memory. The mode is "unknown" until a server has reported one, and Index is
// optional:
//
//	{"Version": 1, "Mode": "deny", "allow", "off" or "unknown", "Index": 7}
const modeFile = "acl-mode.json"

const (
	unknownMode = "unknown"
	// saveRetry is the pause after the file could not be written.
	saveRetry = 10 * time.Second
)

var modeNames = []string{aclDeny: "deny", aclAllow: "allow", aclOff: "off"}

type modeRecord struct {
	Version int
	Mode    string
	Index   uint64 `json:",omitempty"`
}

var modeState = statefile.File[modeRecord]{
	Name: modeFile, Encoding: statefile.Checked, CreatesDir: true,
	Version: 1, VersionOf: func(v *modeRecord) *int { return &v.Version },
}

// startMemory returns the memory with which the node starts. Only a node that has never heard from its cluster relies on its
// configuration alone: a file that is lost or damaged may have had the strictest mode.
func (c *Client) startMemory() memory {
	m, err := readMemory(c.cfg.Dir)
	switch missing := errors.Is(err, fs.ErrNotExist); {
	case err != nil && !missing:
		c.log.Warn("cannot read the last ACL mode: requests need a server until the cluster has reported it", "error", err)
		return memory{mode: aclDeny, heard: true}
	case missing && hasRun(c.cfg.Dir):
		return memory{mode: aclDeny, heard: true}
	case !m.heard && c.cfg.AssumeNoACLs:
		m.mode = aclOff
	}
	m.mode = min(m.mode, configuredMode(&c.cfg.Restrictions.ACL))
	return m
}

// hasRun reports whether a directory may have been used by a client node.
func hasRun(dir string) bool {
	return dir != "" && slices.ContainsFunc([]string{gossip.MemoryFile, localstate.DirName}, func(name string) bool {
		_, err := os.Lstat(filepath.Join(dir, name))
		return !errors.Is(err, fs.ErrNotExist)
	})
}

// readMemory returns the mode aclDeny unless the file has another.
func readMemory(dir string) (memory, error) {
	if dir == "" {
		return memory{}, fs.ErrNotExist
	}
	record, found, err := modeState.Load(dir)
	mode := slices.Index(modeNames, record.Mode)
	switch {
	case err != nil:
		return memory{}, err
	case !found:
		return memory{}, fs.ErrNotExist
	case mode < 0 && record.Mode != unknownMode:
		return memory{}, fmt.Errorf("%s has the mode %.20q, which this binary does not support", modeState.Path(dir), record.Mode)
	case mode < 0:
		return memory{floor: record.Index}, nil
	}
	return memory{mode: aclMode(mode), heard: true, floor: record.Index}, nil
}

func writeMemory(dir string, m memory) error {
	record := modeRecord{Mode: unknownMode, Index: m.floor}
	if m.heard {
		record.Mode = modeNames[m.mode]
	}
	return modeState.Save(dir, record)
}

// saveMemory writes the file. If that fails and the next start would be more permissive, it empties the file, which needs no
// space and counts as damage.
func (c *Client) saveMemory(m memory) error {
	err := writeMemory(c.cfg.Dir, m)
	if err == nil || c.startMemory().mode <= m.mode {
		return err
	}
	f, openErr := vfs.OS{}.Overwrite(filepath.Join(c.cfg.Dir, modeFile))
	if openErr != nil {
		return errors.Join(err, openErr)
	}
	return errors.Join(err, f.SyncData(), f.Close())
}

// rememberMode sets the memory of the start, and keeps the file current until the node stops. It precedes the node's other
// files, because hasRun would take them for the loss of this one.
func (c *Client) rememberMode() {
	c.access.assume(c.startMemory())
	if c.cfg.Dir == "" {
		return
	}
	last, err := readMemory(c.cfg.Dir)
	saved := err == nil
	save := func() {
		now := c.access.currentMemory()
		if saved && now == last {
			return
		}
		err := c.saveMemory(now)
		if err != nil {
			c.log.Warn("cannot save the ACL mode: after a restart, this node may need a leader, or accept outdated ACLs", "error", err)
		}
		last, saved = now, err == nil
	}
	save()
	c.wg.Go(func() {
		for c.ctx.Err() == nil {
			var retry <-chan time.Time
			if !saved {
				retry = time.After(saveRetry)
			}
			select {
			case <-c.access.learned:
			case <-retry:
			case <-c.ctx.Done():
			}
			save()
		}
	})
}
