// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package local

import (
	"context"
	"errors"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

var _ platform.Planner = (*Local)(nil)

// Pending implements platform.Planner. It reports lost disks, which agents cannot report because they see a disk only
// after the platform has mounted it.
func (l *Local) Pending(_ context.Context, c platform.Cluster) (platform.Pending, error) {
	rec, err := l.loadRecord()
	if err != nil || rec == nil || rec.Destroying {
		return nil, nil //nolint:nilerr // Observe reports the error
	}
	kept, err := l.whyNotRecreate(rec)
	if err != nil {
		return nil, l.failed("inspect the disks", err)
	}
	all := platform.Pending{}
	var wrong []error
	for _, n := range c.Nodes {
		if !rec.Nodes[n.Name].Made {
			continue
		}
		for _, v := range l.volumes(rec, n.Name) {
			anew := false
			if rec.Mode == modeRoot {
				anew, err = v.needsRecreate(kept)
			} else {
				err = v.checkDirectory()
			}
			if err != nil {
				wrong = append(wrong, l.failed("inspect disk "+v.name+" of node "+n.Name, err))
			}
			if anew {
				all[n.Name] = append(all[n.Name], platform.Step{Text: v.recreateMessage()})
			}
		}
	}
	return all, errors.Join(wrong...)
}
