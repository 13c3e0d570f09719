// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package redirect

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// RetiredFile is an empty file in a client node's directory. It tells the node that the agent has stopped for good, so that it
// opens the agent's addresses. A free port would not show that, because the agent may be restarting.
const RetiredFile = "consul-retired"

// takeOverInterval is the pause between two checks of whether the node has opened the addresses.
const takeOverInterval = 100 * time.Millisecond

// Retired reports whether the node with a directory has finalized its move, and has been told that its agent is retired.
func Retired(dir string) (bool, error) {
	_, err := os.Lstat(filepath.Join(dir, RetiredFile))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return finalized(dir)
}

func finalized(dir string) (bool, error) {
	node, err := readNodeState(dir)
	return node.Move.Phase == migrateproto.Finalized, err
}

// CanRetire reports whether the node with a directory is running, and has finalized its move.
func (p Plan) CanRetire(dir string) (bool, error) {
	all, err := listSockets()
	if err != nil || !p.nodeListens(all) {
		return false, err
	}
	return finalized(dir)
}

// Retire makes the node open the agent's addresses, waits for that for the given time, and then stops redirecting them. CheckUndo
// and CanRetire must have passed. Retire closes no connection, because each already goes to the node. The table stays, without
// routes, while some of them depend on it.
func (p Plan) Retire(ctx context.Context, dir string, limit time.Duration) (Result, error) {
	if err := markRetired(dir); err != nil {
		return Result{}, fmt.Errorf("tell the node that Consul's agent is retired: %w", err)
	}
	if err := p.AwaitTakeOver(ctx, limit); err != nil {
		return Result{}, errors.Join(err, os.Remove(filepath.Join(dir, RetiredFile))) // the node still needs the redirect
	}
	return p.Undo(ctx, 0)
}

// AwaitTakeOver returns an error unless the node's process listens on all the agent's addresses within the given time.
func (p Plan) AwaitTakeOver(ctx context.Context, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		all, err := listSockets()
		if err != nil {
			return err
		}
		owners := socketOwners()
		i := slices.IndexFunc(p.Routes, func(r Route) bool { return !r.takenOver(all, owners) })
		if i < 0 {
			return nil
		}
		if !retry.Sleep(ctx, takeOverInterval) {
			return notRemoved(fmt.Sprintf("the node has not opened %s", p.Routes[i].Agent),
				"Stop any other process on that address, check that the node runs this version of Holdfast, and run the command again.")
		}
	}
}

// markRetired follows no link, because root writes in a directory that the node's user owns.
func markRetired(dir string) error {
	f, err := os.OpenFile(filepath.Join(dir, RetiredFile), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), vfs.OS{}.SyncDir(dir))
}

// takenOver reports whether one process is known to listen on both addresses of the route.
func (r Route) takenOver(all []socket, owners fileOwners) bool {
	usual, usualOpen := listenerAt(all, r.Agent)
	own, ownOpen := listenerAt(all, r.Node)
	node := owners.of(own.inode)
	return usualOpen && ownOpen && node.PID != 0 && owners.of(usual.inode) == node
}
