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

// Hold implements platform.Platform.
func (l *Local) Hold(_ context.Context, id string) (*platform.Hold, error) {
	rec, err := l.find()
	if err != nil || rec == nil || rec.ID != id || rec.Destroying {
		return nil, err
	}
	return rec.Hold, nil
}

// SetHold implements platform.Platform.
func (l *Local) SetHold(ctx context.Context, id string, h platform.Hold) (err error) {
	unlock, err := l.lock(ctx, steps(nil))
	if err != nil {
		return l.failed("record the cluster's owner", err)
	}
	defer func() { err = errors.Join(err, unlock()) }()
	rec, err := l.look()
	if err != nil {
		return err
	}
	if rec == nil || rec.ID != id || rec.Destroying {
		return &problem.Cause{What: "the owner of the cluster in " + l.dir + " is not recorded", Err: errOther, Next: "Plan again."}
	}
	rec.Hold = &h
	return l.save(rec)
}
