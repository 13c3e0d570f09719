// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operator

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

var operatorAcceptLossCommand = command.Command{
	Synopsis: "Start a server from its data disk if its journal cannot be replayed",
	Usage:    "[options] PATH",
	Help: `A server that did not stop cleanly needs the journal on its side disk. If that is missing, corrupt
or newer than a restored data disk, and the other servers have no leader, this command lets the server
start with what its data disk has.
Run it as root on each such machine, with the store's directory, and then start all servers together.

  $ sudo holdfast operator accept-journal-loss /srv/holdfast/data1/store

Writes that had reached only the side disk are lost, unless another server has them. These are the
writes during a stall of the data disk, or those of the last moments before the server stopped. If the
side disk still exists, mount it instead.

It deletes nothing, and applies only to the next start. Records that continue the store are still
replayed. It is refused while an engine has the log open.`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		approval := command.NewApproval(env, flags, command.RefuseUnattended)
		return func(_ context.Context, args []string) error {
			if len(args) != 1 || !filepath.IsAbs(args[0]) {
				return command.Usage("expected one absolute PATH: the directory of the store")
			}
			return acceptJournalLoss(env, filepath.Clean(args[0]), approval)
		}
	},
}

func acceptJournalLoss(env *command.Env, path string, approval *command.Approval) error {
	id, err := store.Read(path)
	if err != nil {
		return command.Refuse(err.Error(), "Specify the directory that contains "+store.FileName+".")
	}
	dir, sides, err := armedLog(path)
	switch {
	case errors.Is(err, vfs.ErrLocked):
		return command.Refuse("an engine has the log in "+path+" open", "A running server needs no override. If it is failing to start, try again.")
	case err != nil:
		return command.Refuse(err.Error(), "Check the data disk and your permissions. Nothing was changed.")
	case len(sides) == 0:
		fmt.Fprintf(env.Stdout, "The store %s needs no side disk to start. Nothing was changed.\n", path)
		return nil
	}
	fmt.Fprintf(env.Stdout, "Node %s of the cluster %s will start even if its journal on %s cannot be replayed.\n",
		id.Node, id.Cluster, strings.Join(sides, ", "))
	fmt.Fprintln(env.Stdout, "Acknowledged writes that are neither on its data disk nor on another server will be lost.")
	if err := approval.Confirm(command.Question{Text: "Accept that? Type the cluster's name.", Answer: id.Cluster}); err != nil {
		return err
	}
	if err := failover.AcceptJournalLoss(dir); err != nil {
		return command.Refuse(err.Error(), "Check that the data disk is writable, and try again.")
	}
	fmt.Fprintln(env.Stdout, "Recorded. Start the engine, unless it is already retrying.")
	return nil
}

// armedLog returns the directory of a store's log and the side disks that it needs, if there are any.
func armedLog(path string) (dir string, sides []string, err error) {
	entries, err := os.ReadDir(filepath.Join(path, "raft"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", nil, err
	}
	for _, e := range entries {
		if !e.IsDir() {
			continue
		}
		dir = filepath.Join(path, "raft", e.Name())
		sides, err = failover.Armed(dir)
		if err != nil || len(sides) > 0 {
			return dir, sides, err
		}
	}
	return "", nil, nil
}
