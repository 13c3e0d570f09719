// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulfront

import (
	"context"
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/redirect"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/statefile"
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

var moveFile = statefile.File[record]{
	Name: fileName, Encoding: statefile.Checked, CreatesDir: true,
	Version: fileVersion, VersionOf: func(v *record) *int { return &v.Version },
}

// load reads the file. It does not guess the content of a damaged one: with the wrong owner, a handover would remove services.
func load(dir string) (record, error) {
	initial := record{Version: fileVersion, Owner: migrateproto.Consul}
	if dir == "" {
		return initial, nil
	}
	r, found, err := moveFile.Load(dir)
	switch {
	case err != nil && !statefile.IsUnusable(err):
		return record{}, fmt.Errorf("reading the phase of the move from Consul: %w", err)
	case err == nil && !found:
		return initial, nil
	case err == nil && (!slices.Contains(phases, r.Move.Phase) || r.Owner != migrateproto.Consul && r.Owner != migrateproto.Holdfast):
		err = fmt.Errorf("%s: this binary does not support the phase %.40q with the owner %.40q", moveFile.Path(dir), r.Move.Phase, r.Owner)
	}
	if err != nil {
		return record{}, fmt.Errorf("%w: remove consul_agent from the configuration to keep this node's services, "+
			"or delete the file to replace them with those of the Consul agent", err)
	}
	return r, nil
}

// store replaces the file durably, unless dir is empty.
func (r record) store(dir string) error {
	if dir == "" {
		return nil
	}
	if err := moveFile.Save(dir, r); err != nil {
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
