// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/statefile"
)

// DirName is the name of the agent's directory in the node's first store. It has a file for each service, named by the
// SHA-256 of its ID, and one for the node's own checks:
//
//	{"Version": 1, "Serial": 7, "ID": "web", "Service": {…} or null, "Checks": [{"Definition": {…}, "Status": "passing", "Output": ""}, …]}
//
// Serial, ID, Configured, Client, Token and Changed are optional. Token is the secret of a registration over HTTP, so the file
// is readable only by its owner. The tokens of definitions are not stored. A file with neither a service nor checks
// overrides an older copy on the side disk. Unverified is optional too, and has the earlier content of the file (unverified.go).
const DirName = "services"

const (
	fileVersion = 1
	nodeFile    = "node.json"
)

type file struct {
	Version    int
	Serial     uint64 `json:",omitempty"` // the agent's clock
	ID         string `json:",omitempty"`
	Service    *api.NodeService
	Configured bool        `json:",omitempty"`
	Token      string      `json:",omitempty"`
	Client     savedClient `json:",omitzero"`
	Checks     []savedCheck
	Unverified *unverified `json:",omitempty"`
}

type savedCheck struct {
	Definition servicedef.Check
	Configured bool        `json:",omitempty"`
	Token      string      `json:",omitempty"`
	Client     savedClient `json:",omitzero"`
	Status     string
	Output     string
	Changed    time.Time `json:",omitzero"` // when Status last changed
}

// savedClient is the client that is charged for an entry. Entries without one share the zero budget.Client.
type savedClient struct {
	Accessor string     `json:",omitempty"`
	Address  netip.Addr `json:",omitzero"`
}

func saveClient(c budget.Client) savedClient {
	if c.Kind() == budget.ByToken {
		return savedClient{Accessor: c.Name()}
	}
	return savedClient{Address: c.Addr()}
}

func (c savedClient) restore(configured bool, node string) charge {
	switch {
	case configured:
		return charge{client: budget.Node(node)}
	case c.Accessor != "":
		return charge{client: budget.Token(c.Accessor)}
	}
	return charge{client: budget.Address(c.Address)}
}

func (c *savedCheck) restore(node string) *check {
	return &check{
		def: c.Definition, configured: c.Configured, token: c.Token, status: cmp.Or(c.Status, api.HealthCritical), output: c.Output, changed: c.Changed,
		charge: c.Client.restore(c.Configured, node),
	}
}

// restore returns the service of a file that has one.
func (f *file) restore(node string) *service {
	return &service{def: *f.Service, configured: f.Configured, token: f.Token, charge: f.Client.restore(f.Configured, node)}
}

func (f *file) empty() bool {
	return f.Service == nil && len(f.Checks) == 0 && (f.Unverified == nil || f.Unverified.Before.empty())
}

var fileFormat = statefile.File[file]{
	Encoding: statefile.Checked,
	Version:  fileVersion, VersionOf: func(v *file) *int { return &v.Version },
}

func (a *Agent) fileOf(service string) string {
	name := nodeFile
	if service != "" {
		sum := sha256.Sum256([]byte(service))
		name = hex.EncodeToString(sum[:16]) + ".json"
	}
	return filepath.Join(a.cfg.Dir, name)
}

// readFiles returns the files by service.
func (a *Agent) readFiles() (map[string]*file, error) {
	all := map[string]*file{}
	if a.cfg.Dir == "" {
		return all, nil
	}
	names, err := a.cfg.FS.List(a.cfg.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, name := range names {
		if filepath.Ext(name) != ".json" {
			continue
		}
		name = filepath.Join(a.cfg.Dir, name)
		b, err := readFile(a.cfg.FS, name)
		var f file
		if err == nil {
			f, err = fileFormat.Decode(b)
		}
		switch {
		case errors.Is(err, statefile.ErrVersion):
			return nil, fmt.Errorf("%s %w: upgrade it", name, err)
		case err != nil:
			return nil, fmt.Errorf("reading a service of this node: %s: %w: remove the file, and register the service again", name, err)
		case f.Unverified != nil && f.Unverified.Before == nil:
			return nil, fmt.Errorf("%s is incomplete: remove the file, and register the service again", name)
		case f.Service != nil:
			f.ID = f.Service.ID
		}
		all[f.ID] = &f
		if a.cfg.Progress != nil {
			a.cfg.Progress()
		}
	}
	return all, nil
}

// loadLocked starts what the files contain, or their newer copies from the side disk.
func (a *Agent) loadLocked(files map[string]*file, side sideRead) {
	if side.err != nil {
		a.mu.beforeSide = map[string]uint64{}
		for id, f := range files {
			a.mu.beforeSide[id] = f.Serial
		}
	}
	var unsaved []string
	for _, f := range side.files {
		a.mu.onSide[f.ID] = true
		if old := files[f.ID]; old == nil || old.Serial <= f.Serial { // with an equal serial, the file on the data disk may not have been synced yet
			files[f.ID], unsaved = f, append(unsaved, f.ID)
		}
	}
	a.mu.clock = uint64(max(time.Now().UnixNano(), 0)) // above a side file that could not be read
	// A crash can leave a check that has moved in the files of two services. The newer one counts.
	for _, f := range slices.SortedFunc(maps.Values(files), func(x, y *file) int { return cmp.Compare(y.Serial, x.Serial) }) {
		a.mu.clock = max(a.mu.clock, f.Serial)
		if f.Service != nil {
			a.setServiceLocked(f.ID, f.restore(a.cfg.Node))
			a.chargeServiceLocked(a.mu.services[f.ID], nil)
		}
		if f.Unverified != nil {
			a.mu.unverified[f.ID] = f.Unverified
		}
		stale := f.empty()
		for _, c := range f.Checks {
			if a.mu.checks[c.Definition.CheckID] != nil {
				stale = true
				continue
			}
			a.startLocked(c.restore(a.cfg.Node))
		}
		if stale {
			unsaved = append(unsaved, f.ID)
		}
	}
	a.mu.clock++
	for _, id := range unsaved {
		a.unsavedLocked(id)
	}
}

// filesLocked returns the current content of the files of some services.
func (a *Agent) filesLocked(services ...string) map[string]*file {
	all := make(map[string]*file, len(services))
	for _, id := range services {
		f := &file{Version: fileVersion, Serial: a.mu.clock, ID: id, Unverified: a.mu.unverified[id]}
		if s := a.mu.services[id]; s != nil {
			f.Service, f.Configured, f.Token = &s.def, s.configured, stored(s.token, s.configured)
			f.Client = saveClient(s.charge.client)
		}
		for _, c := range a.checksOfLocked(id) {
			f.Checks = append(f.Checks, savedCheck{c.def, c.configured, stored(c.token, c.configured), saveClient(c.charge.client), c.status, c.output, c.changed})
		}
		all[id] = f
	}
	return all
}

// stored returns the token for an entry's file.
func stored(token string, configured bool) string {
	if configured {
		return ""
	}
	return token
}

// writeFile replaces a file, which is durable after the next sync of the directory. It removes an empty file instead,
// unless the empty file has to override a copy on the side disk.
func (a *Agent) writeFile(f *file, onSide bool) error {
	name := a.fileOf(f.ID)
	if f.empty() && !onSide {
		if err := a.cfg.FS.Remove(name); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	slices.SortFunc(f.Checks, func(x, y savedCheck) int { return strings.Compare(x.Definition.CheckID, y.Definition.CheckID) })
	b, err := fileFormat.Encode(*f)
	if err != nil {
		return err
	}
	fsys := withoutDirSync{a.cfg.FS}
	if err := vfs.WriteFileAtomic(fsys, name, b); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if _, err := a.cfg.FS.List(filepath.Dir(a.cfg.Dir)); err != nil { // a store that has vanished must not be recreated
		return err
	}
	if err := a.cfg.FS.MkdirAll(a.cfg.Dir); err != nil {
		return err
	}
	return vfs.WriteFileAtomic(fsys, name, b)
}

// withoutDirSync is a file system whose user syncs the directory later, once for many files.
type withoutDirSync struct{ vfs.FS }

func (withoutDirSync) SyncDir(string) error { return nil }

func readFile(fsys vfs.FS, name string) ([]byte, error) {
	f, err := fsys.Open(name)
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(io.NewSectionReader(f, 0, math.MaxInt64))
	return b, errors.Join(err, f.Close())
}

func removeFile(fsys vfs.FS, name string) error {
	if err := fsys.Remove(name); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return fsys.SyncDir(filepath.Dir(name))
}
