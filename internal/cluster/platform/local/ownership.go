// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package local

import (
	"context"
	"errors"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Ownership implements platform.Platform.
func (l *Local) Ownership(_ context.Context, id string) (*platform.Ownership, error) {
	rec, err := l.find()
	if err != nil || rec == nil || rec.ID != id || rec.Destroying {
		return nil, err
	}
	return rec.Ownership, nil
}

// SetOwnership implements platform.Platform.
func (l *Local) SetOwnership(ctx context.Context, id string, h platform.Ownership) (err error) {
	unlock, err := l.lock(ctx, steps(nil))
	if err != nil {
		return l.failed("record the cluster's owner", err)
	}
	defer func() { err = errors.Join(err, unlock()) }()
	rec, err := l.loadRecord()
	if err != nil {
		return err
	}
	if rec == nil || rec.ID != id || rec.Destroying {
		return &problem.Cause{What: "the owner of the cluster in " + l.dir + " is not recorded", Err: errOther, Next: "Plan again."}
	}
	rec.Ownership = &h
	return l.save(rec)
}
