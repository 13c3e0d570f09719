// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulagent

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// The agent's data directory has a file for each entry that was registered through its API, named by a hash of the ID:
//
//	services/HASH       {"Token": "…", "Service": {…}}
//	checks/HASH         {"Token": "…", "Check": {…}, "ChkType": {…} or null}
//	checks/state/HASH   {"CheckID": "…", "Status": "…", "Output": "…", "Expires": 1700000000}
//	acl-tokens.json     {"agent": "…", "default": "…"}
//
// The agent replaces a file by renaming one whose name ends in ".tmp". It skips files that it cannot parse, and so does the node.
const (
	servicesDir = "services"
	checksDir   = "checks"
	statesDir   = "checks/state"
	tokensFile  = "acl-tokens.json"
)

// A dataDir reads the files of an agent. It parses a file again only after it has changed.
type dataDir struct {
	path     string
	services folder[storedService]
	checks   folder[storedCheck]
}

// registrations are the entries that the agent has stored, by ID.
type registrations struct {
	services map[string]*storedService
	checks   map[string]*storedCheck
}

func (d *dataDir) registrations(node string) (registrations, error) {
	if _, err := os.Stat(d.path); err != nil {
		return registrations{}, unreadable(err)
	}
	services, err := d.services.read(filepath.Join(d.path, servicesDir), func(b []byte) (string, *storedService) { return parseService(b, node) })
	if err != nil {
		return registrations{}, err
	}
	checks, err := d.checks.read(filepath.Join(d.path, checksDir), func(b []byte) (string, *storedCheck) { return parseCheck(b, node) })
	return registrations{services, checks}, err
}

// results returns the last results of the TTL checks that have not expired.
func (d *dataDir) results(now time.Time) (map[string]*storedResult, error) {
	var states folder[storedResult]
	return states.read(filepath.Join(d.path, statesDir), func(b []byte) (string, *storedResult) { return parseResult(b, now) })
}

// tokens returns nil if the agent has not stored any.
func (d *dataDir) tokens() (map[acl.TokenKind]string, error) {
	name := filepath.Join(d.path, tokensFile)
	b, err := vfs.OS{}.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, unreadable(err)
	}
	tokens := parseTokens(b)
	if tokens == nil {
		return nil, fmt.Errorf("%s is damaged: set the agent's tokens again with consul acl set-agent-token", name)
	}
	return tokens, nil
}

func unreadable(err error) error {
	return fmt.Errorf("cannot read the files of the Consul agent: %w: set consul_agent.data_dir to its data_dir, and run the node as a user that may read it", err)
}

// A folder has the parsed files of a directory by name.
type folder[T any] struct{ files map[string]parsedFile[T] }

type parsedFile[T any] struct {
	info  fs.FileInfo
	id    string
	value *T // nil if the file is skipped
}

// read returns the content of a directory by ID. A directory that does not exist is empty.
func (f *folder[T]) read(dir string, parse func([]byte) (id string, value *T)) (map[string]*T, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, unreadable(err)
	}
	files := make(map[string]parsedFile[T], len(entries))
	byID := make(map[string]*T, len(entries))
	for _, entry := range entries {
		name := entry.Name()
		if !entry.Type().IsRegular() || strings.HasSuffix(name, ".tmp") {
			continue
		}
		file, err := f.files[name].refresh(filepath.Join(dir, name), parse)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, unreadable(err)
		}
		files[name] = file
		if file.value != nil {
			byID[file.id] = file.value
		}
	}
	f.files = files
	return byID, nil
}

// refresh inspects the file before it reads it, so that a replacement in between is noticed by the next call.
func (p parsedFile[T]) refresh(path string, parse func([]byte) (string, *T)) (parsedFile[T], error) {
	info, err := os.Stat(path)
	if err != nil {
		return p, err
	}
	if p.info != nil && os.SameFile(p.info, info) && p.info.Size() == info.Size() && p.info.ModTime().Equal(info.ModTime()) {
		return p, nil
	}
	b, err := vfs.OS{}.ReadFile(path)
	if err != nil {
		return p, err
	}
	id, value := parse(b)
	return parsedFile[T]{info, id, value}, nil
}
