// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package local

import (
	"context"
	"errors"
	"os"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

var _ platform.Resetter = (*Local)(nil)

// Loss implements platform.Resetter.
func (l *Local) Loss(_ context.Context, id string) (*platform.Loss, error) {
	rec, err := l.look()
	switch {
	case err != nil:
		return nil, err
	case rec == nil:
		return &platform.Loss{}, nil
	case rec.ID != id && rec.ID != "":
		return nil, nil //nolint:nilnil // another cluster is there
	}
	if !rec.Unrecorded { // look has refused remains with data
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
			if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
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
	return l.Destroy(ctx, c.ID, progress)
}
