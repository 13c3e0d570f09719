// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package snapshot

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/offline"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
)

var snapshotSaveCommand = command.Command{
	Synopsis: "Save a snapshot to a file",
	Usage:    "[options] FILE",
	Help: `Saves a snapshot that includes every previously acknowledged write. The queried node generates it
from memory, so query a follower to keep the load off the leader. Writes continue meanwhile, and a
stalled disk does not affect it.

FILE is replaced only after the snapshot was written, read back and verified. Only its owner can
read it. It is not encrypted unless you specify an age recipient.

  $ holdfast snapshot save backup.snap
  $ holdfast snapshot save -stale backup.snap   (the node's own data, even without a leader)
  $ holdfast snapshot save -partition p2 backup-p2.snap
  $ holdfast snapshot save -recipients-file recipients.txt backup.snap.age`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		var o snapshotSave
		o.Define(env, flags)
		flags.StringVar(&o.Partition, "partition", "", "`name` of the partition to save (default: all)")
		flags.BoolVar(&o.stale, "stale", false, "save the queried node's data, even if it is not the leader, and report its staleness")
		o.recipients.define(flags)
		flags.BoolVar(&o.json, "json", false, "print JSON")
		return command.WithArg("FILE", o.run)
	},
}

type snapshotSave struct {
	command.Target
	stale, json bool
	recipients  recipientFlags
}

func (o *snapshotSave) run(ctx context.Context, file string) error {
	recipients, err := o.recipients.read()
	if err != nil {
		return err
	}
	c, _, done, err := o.Client(ctx)
	if err != nil {
		return err
	}
	defer done()
	read := api.Read{Partition: o.Partition}
	if o.stale {
		read.Consistency = api.Stale
	}
	m, err := untilInterrupted(ctx, func(ctx context.Context) (*offline.ArchiveMeta, error) {
		return offline.SaveEncryptedArchive(ctx, file, recipients, func(w io.Writer) error { return c.SaveSnapshot(ctx, w, read) })
	})
	if err != nil {
		return err
	}
	if len(recipients) == 0 {
		o.warnOfPlaintext(ctx, c, file)
	}
	if m.Stale {
		fmt.Fprintln(o.Env.Stderr, ageOf(m))
	}
	if o.json {
		return command.PrintJSON(o.Env.Stdout, m)
	}
	fmt.Fprintf(o.Env.Stdout, "Saved and verified snapshot to index %d\n", m.Index)
	return nil
}

// warnOfPlaintext warns if the cluster encrypts its scheduled backups, because the user may expect the same of file.
func (o *snapshotSave) warnOfPlaintext(ctx context.Context, c *api.Client, file string) {
	ctx, cancel := context.WithTimeout(ctx, command.CallTimeout)
	defer cancel()
	status, err := c.Stores(ctx)
	if err == nil && status.Backup != nil && status.Backup.Encrypted {
		fmt.Fprintf(o.Env.Stderr, "Warning: %s is not encrypted, unlike the cluster's scheduled backups. To encrypt a snapshot, use -recipient.\n", file)
	}
}

// untilInterrupted calls archive with a context that SIGINT and SIGTERM cancel, so that an interruption leaves no
// partial file.
func untilInterrupted(ctx context.Context, archive func(context.Context) (*offline.ArchiveMeta, error)) (*offline.ArchiveMeta, error) {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	m, err := archive(ctx)
	if err != nil && ctx.Err() != nil {
		return nil, errors.New("interrupted; no file was written")
	}
	return m, err
}

// ageOf describes how stale a snapshot is.
func ageOf(m *offline.ArchiveMeta) string {
	heard := time.Duration(m.LastContact) * time.Millisecond
	switch {
	case m.Salvaged:
		return describeSalvage(m)
	case m.Replayed > 0:
		return fmt.Sprintf("Node %s has had no leader since it started, and replayed %d entries of its log. The "+
			"last of them may never have been acknowledged, and later writes may be missing.", m.Node, m.Replayed)
	case heard == 0 && m.Unapplied == 0:
		return fmt.Sprintf("Node %s was the leader, or had just been in contact with it. The newest writes may be missing.", m.Node)
	case m.Unapplied == 0:
		return fmt.Sprintf("Node %s had last been in contact with the leader %v earlier. Later writes may be missing.", m.Node, heard)
	}
	return fmt.Sprintf("Node %s had no leader, and no contact with one for %v. Later writes may be missing. The last %d "+
		"entries of its log are excluded: without a leader, it is unknown whether they were committed.", m.Node, heard, m.Unapplied)
}
