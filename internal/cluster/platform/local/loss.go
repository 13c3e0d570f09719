// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package local

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

var _ platform.Resetter = (*Local)(nil)

var errEngineRuns = errors.New("its files are gone, but an engine may still have the data in memory")

// Loss implements platform.Resetter.
func (l *Local) Loss(_ context.Context, id string) (*platform.Loss, error) {
	l.Expect(id)
	rec, err := l.loadRecord()
	switch {
	case err != nil:
		return nil, err
	case rec == nil:
		return &platform.Loss{}, nil
	case rec.ID != id && rec.ID != "":
		return nil, nil // another cluster is there
	}
	if !rec.Unrecorded { // without a record, look has already returned an error if any data remains
		if has, err := l.hasData(rec); err != nil || has {
			return nil, err
		}
	}
	return &platform.Loss{Remains: []string{"the processes and files in " + l.dir}}, nil
}

// hasData reports whether a data disk of any node exists, even as a deleted image that a loop device keeps open.
func (l *Local) hasData(rec *record) (bool, error) {
	for node := range rec.Nodes {
		for _, v := range l.volumes(rec, node) {
			if v.name == "side" {
				continue
			}
			path := v.point
			if rec.Mode == modeRoot {
				path = v.image
				if used, err := loopsOf(v.image); err != nil || len(used) > 0 {
					return true, err
				}
			}
			if gone, err := absent(l.fstab, path); !gone {
				return true, err
			}
		}
	}
	return false, nil
}

// Reset implements platform.Resetter. Client nodes are removed too: they have no certificates to keep.
func (l *Local) Reset(ctx context.Context, c platform.Cluster, progress func(string)) error {
	loss, err := l.Loss(ctx, c.ID)
	if err != nil {
		return err
	}
	if loss == nil {
		return platform.ErrDataRemains
	}
	running, err := l.processes()
	if err != nil {
		return l.failed("list the processes", err)
	}
	if i := slices.IndexFunc(running, func(p process) bool { return p.role == roleEngine }); i >= 0 {
		return &problem.Cause{What: "the cluster in " + l.dir + " is not recreated", Err: fmt.Errorf("%w: %v", errEngineRuns, running[i]),
			Next: "If it responds, save its data with holdfast snapshot save. Then stop the agents and engines, and apply again. This step changed nothing."}
	}
	if err := l.Preflight(ctx, c); err != nil { // the side disks are deleted next
		return err
	}
	return l.Destroy(ctx, c.ID, progress)
}
