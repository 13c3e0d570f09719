// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulfront

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/checked"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/redirect"
)

// fileName, in the node's directory, has its part of a move. Imported is optional:
//
//	{"Version": 1, "Move": {"phase": "switched", "revision": 7, …}, "Owner": "consul" or "holdfast", "Imported": true}
//
// holdfast redirect reads Move and Owner.
const fileName = redirect.NodeFile

const fileVersion = 1

type record struct {
	Version int
	Move    migrateproto.Move
	// Owner has the machine's services and checks.
	Owner migrateproto.Cluster
	// Imported means that ImportOnce has succeeded.
	Imported bool `json:",omitempty"`
}

// load reads the file. It does not guess the content of a damaged one: with the wrong owner, a handover would remove services.
func load(dir string) (record, error) {
	initial := record{Version: fileVersion, Owner: migrateproto.Consul}
	if dir == "" {
		return initial, nil
	}
	name := filepath.Join(dir, fileName)
	text, err := vfs.OS{}.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		return initial, nil
	}
	if err != nil {
		return record{}, fmt.Errorf("reading the phase of the move from Consul: %w", err)
	}
	r, err := parse(text)
	if err != nil {
		return record{}, fmt.Errorf("%s: %w: remove consul_agent from the configuration to keep this node's services, "+
			"or delete the file to replace them with those of the Consul agent", name, err)
	}
	return r, nil
}

func parse(text []byte) (r record, err error) {
	err = checked.Unmarshal(text, &r)
	switch {
	case err != nil:
		return record{}, err
	case r.Version != fileVersion:
		return record{}, fmt.Errorf("this binary does not support version %d", r.Version)
	case !slices.Contains(phases, r.Move.Phase), r.Owner != migrateproto.Consul && r.Owner != migrateproto.Holdfast:
		return record{}, fmt.Errorf("this binary does not support the phase %.40q with the owner %.40q", r.Move.Phase, r.Owner)
	}
	return r, nil
}

// store replaces the file durably, unless dir is empty.
func (r record) store(dir string) error {
	if dir == "" {
		return nil
	}
	text, err := checked.Marshal(r)
	if err == nil {
		err = vfs.OS{}.MkdirAll(dir)
	}
	if err == nil {
		err = vfs.WriteFileAtomic(vfs.OS{}, filepath.Join(dir, fileName), text)
	}
	if err != nil {
		return fmt.Errorf("the node cannot save the phase of the move: %w", err)
	}
	return nil
}

// Needed reports whether the node with a directory has yet to complete its move.
func Needed(dir string) (bool, error) {
	r, err := load(dir)
	return !situation{phase: r.Move.Phase, owner: r.Owner}.over(), err
}

// ImportOnce calls importState, unless that has succeeded before or the node has taken over from a running agent. A second
// import would bring back the services that were removed since.
func ImportOnce(ctx context.Context, dir string, importState func(context.Context) error) error {
	r, err := load(dir)
	if err != nil || r.Imported || r.Owner == migrateproto.Holdfast {
		return err
	}
	if err := importState(ctx); err != nil {
		return fmt.Errorf("importing the state of the Consul agent: %w: correct that, or remove consul_agent from the configuration", err)
	}
	r.Imported = true
	return r.store(dir)
}
