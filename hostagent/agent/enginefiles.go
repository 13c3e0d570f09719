// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/atomicfile"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/layout"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/units"
)

// A place is the location and ownership of the files that the engine reads.
type place struct {
	// dir holds engine.json, logs.yaml and certs/.
	dir string
	// uid and gid identify the engine's user. They are -1 if the engine runs as the agent's user.
	uid, gid int
}

// place returns the location of the engine's files. An engine that is a child process uses the node directory. In
// systemd mode the engine has its own user, which the convergence creates before it is needed.
func (a *Agent) place() (place, error) {
	at := place{dir: a.engineDir(), uid: -1, gid: -1}
	if !a.opts.Systemd {
		return at, nil
	}
	u, err := user.Lookup(units.DefaultUser)
	if _, unknown := errors.AsType[user.UnknownUserError](err); unknown {
		return at, nil
	}
	if err != nil {
		return at, fmt.Errorf("look up the engine's user: %w", err)
	}
	uid, err := strconv.Atoi(u.Uid)
	if err != nil {
		return at, fmt.Errorf("look up the engine's user: %w", err)
	}
	// The unit names the group explicitly, and it may not be the primary group of a pre-existing user.
	g, err := user.LookupGroup(units.DefaultUser)
	if _, unknown := errors.AsType[user.UnknownGroupError](err); unknown {
		return at, nil
	}
	if err != nil {
		return at, fmt.Errorf("look up the engine's group: %w", err)
	}
	gid, err := strconv.Atoi(g.Gid)
	if err != nil {
		return at, fmt.Errorf("look up the engine's group: %w", err)
	}
	at.uid, at.gid = uid, gid
	return at, nil
}

// owner returns the owner of the engine's directories, or nil for the agent's user.
func (p place) owner() *layout.Owner {
	if p.uid < 0 {
		return nil
	}
	return &layout.Owner{UID: p.uid, GID: p.gid}
}

// Modes of the engine's read-only files, which root owns and the engine's group can read.
const (
	placeDirMode  = 0o750
	placeFileMode = 0o640
)

// writeJSON atomically and durably replaces a file that the engine reads. An engine that starts concurrently finds
// either the old or the new file, and has permission to read both.
func (p place) writeJSON(name string, v any) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return fmt.Errorf("encode %s: %w", name, err)
	}
	path := filepath.Join(p.dir, name)
	if err := p.write(path, append(b, '\n')); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// foreign returns an error if engine.json exists although the agent has no record of writing it, because the file then
// belongs to another engine. known indicates that the agent has such a record.
func (p place) foreign(known bool) error {
	path := filepath.Join(p.dir, engineFile)
	if _, err := os.Lstat(path); known || errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return &agentapi.Error{What: "the node spec is refused", Why: path + " exists, but this agent did not write it",
		Next: "Find out which engine it belongs to, and rename it. Nothing was changed."}
}

// clear removes the agent's files, and the directory if it is then empty.
func (p place) clear() error {
	var certs []string
	n := pki.Dir(p.certs()).Node()
	for _, path := range []string{n.CA, n.Cert, n.Key, pki.Dir(p.certs()).SignerKey()} {
		name := filepath.Base(path)
		certs = append(certs, name, name+".new")
	}
	if err := removeNamed(p.certs(), certs...); err != nil {
		return err
	}
	return removeNamed(p.dir, engineFile, engineFile+".new", agentapi.EngineTokenFile, agentapi.EngineTokenFile+".new")
}

func (p place) write(path string, data []byte) error {
	if p.uid < 0 {
		return vfs.WriteFileAtomic(vfs.OS{}, path, data)
	}
	if err := os.MkdirAll(p.dir, placeDirMode); err != nil {
		return err
	}
	if err := errors.Join(os.Chown(p.dir, 0, p.gid), os.Chmod(p.dir, placeDirMode)); err != nil {
		return err
	}
	return atomicfile.Write(path, data, atomicfile.Owner{UID: 0, GID: p.gid, Mode: placeFileMode})
}
