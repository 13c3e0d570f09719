// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package snapshot

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/offline"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

var snapshotSaveCommand = command.Command{
	Synopsis: "Save a snapshot to a file",
	Usage:    "[options] FILE",
	Help: `Saves a snapshot that includes every previously acknowledged write. The queried node generates it
from memory, so query a follower to keep the load off the leader. Writes continue meanwhile, and a
stalled disk does not affect it.

FILE is replaced only after the snapshot was written, read back and verified. Only its owner can
read it. If the cluster encrypts its scheduled backups, FILE is encrypted to the same recipients,
unless you specify others or -plaintext.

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
		flags.BoolVar(&o.plaintext, "plaintext", false, "do not encrypt FILE, even if the cluster encrypts its backups")
		flags.BoolVar(&o.json, "json", false, "print JSON")
		return command.WithArg("FILE", o.run)
	},
}

type snapshotSave struct {
	command.Target
	stale, plaintext, json bool
	recipients             recipientFlags
}

func (o *snapshotSave) run(ctx context.Context, file string) error {
	if err := checkLocal(file); err != nil {
		return err
	}
	recipients, err := o.recipients.read()
	if err != nil {
		return err
	}
	if o.plaintext && len(recipients) > 0 {
		return command.Usage("-plaintext cannot be combined with recipients")
	}
	c, _, done, err := o.Client(ctx)
	if err != nil {
		return err
	}
	defer done()
	m, err := untilInterrupted(ctx, func(ctx context.Context) (*offline.ArchiveMeta, error) {
		return o.save(ctx, c, file, recipients)
	})
	if err != nil {
		return err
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

func (o *snapshotSave) save(ctx context.Context, c *api.Client, file string, recipients []string) (*offline.ArchiveMeta, error) {
	read := api.Read{Partition: o.Partition}
	if o.stale {
		read.Consistency = api.Stale
	}
	download, err := c.DownloadSnapshot(ctx, read)
	if err != nil {
		return nil, err
	}
	defer download.Close()
	if len(recipients) == 0 && !o.plaintext {
		recipients, err = o.defaultRecipients(download, file)
		if err != nil {
			return nil, err
		}
	}
	return offline.SaveEncryptedArchive(ctx, file, recipients, download.Save)
}

// defaultRecipients returns the recipients of a snapshot for which the user has made no choice, and reports that.
func (o *snapshotSave) defaultRecipients(download *api.SnapshotDownload, file string) ([]string, error) {
	recipients, err := download.BackupRecipients()
	switch {
	case o.Env.Profile.Has(profile.PlaintextSnapshots):
		if len(recipients) > 0 || errors.Is(err, api.ErrRecipientsUnknown) {
			fmt.Fprintf(o.Env.Stderr, "Warning: %s is not encrypted, unlike the cluster's scheduled backups. To encrypt a snapshot, use -recipient.\n", file)
		}
		return nil, nil
	case err != nil:
		return nil, &problem.Cause{What: "no snapshot was saved", Why: err.Error(), Next: "Use -recipient or -plaintext.", Err: err}
	case len(recipients) > 0:
		fmt.Fprintln(o.Env.Stderr, "Encrypting to the recipients of the cluster's backups. Reading the file requires one of their identities.")
	}
	return recipients, nil
}

// checkLocal refuses a URL as the file to write.
func checkLocal(file string) error {
	if strings.Contains(file, "://") {
		return command.Usage("FILE must be a path on this machine, not a URL: holdfast snapshot backup writes to the cluster's backup.destination")
	}
	return nil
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
