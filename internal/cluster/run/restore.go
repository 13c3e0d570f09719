// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/problem"
)

// CheckSnapshot reads the snapshot that a new cluster begins with to its end. nil is one that can be restored.
func CheckSnapshot(path string) *problem.Error {
	f, err := os.Open(path)
	if err == nil {
		defer func() { _ = f.Close() }() // it was only read
		_, err = api.CheckSnapshot(f)
	}
	if err == nil {
		return nil
	}
	p := problem.Error{Field: "restore_from", What: "The snapshot cannot be restored", Why: err.Error(), Next: "Name a file that `holdfast snapshot save` wrote. Nothing was changed."}
	if errors.Is(err, api.ErrNoSnapshot) {
		p.Why = path + ": " + p.Why
	}
	return &p
}

// restore puts the keys of the snapshot into a cluster that has none. Where there are some, an earlier attempt brought
// them, or somebody wrote them: they stay, and Notices says so.
func (w *Apply) restore(ctx context.Context) error {
	if !w.Restore || w.Want.RestoreFrom == "" {
		return nil
	}
	f, err := os.Open(w.Want.RestoreFrom)
	if err != nil {
		return fmt.Errorf("the snapshot to restore: %w", err)
	}
	defer func() { _ = f.Close() }() // it was only read
	info, err := f.Stat()
	if err != nil {
		return err
	}
	w.Step("%s", plan.Restores(w.Want))
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		nodes := observe.Agents(ctx, w.Platform, w.Want.Names())
		if keys := nodes.Keys(); keys > 0 {
			w.Notices = append(w.Notices, problem.Error{Field: "restore_from", What: "Nothing was restored: the cluster holds keys",
				Why:  fmt.Sprintf("%d keys are in it. Either an earlier attempt restored them from %s, or somebody has written them since", keys, w.Want.RestoreFrom),
				Next: "Look at them. To put the snapshot in their place, run holdfast snapshot restore -other-cluster " + w.Want.RestoreFrom})
			return nil
		}
		err := w.restoreOnce(ctx, nodes, f, info.Size())
		if err == nil || !errors.Is(err, api.ErrOutcomeUnknown) {
			return err
		}
		w.Step("the snapshot is sent again: %v", err)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return err
		}
	}
}

func (w *Apply) restoreOnce(ctx context.Context, nodes observe.Nodes, f *os.File, size int64) error {
	c, err := nodes.Client(w.Platform)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.RestoreSnapshot(ctx, f, size, api.Restore{OtherCluster: true, OnlyEmpty: true, KeepACLs: w.Want.RestoreKeepACLs}); err != nil {
		return fmt.Errorf("restore %s: %w", w.Want.RestoreFrom, err)
	}
	return nil
}
