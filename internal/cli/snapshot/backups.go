// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package snapshot

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/offline"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/archive"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
)

const backupsHelp = `A server accesses the destination, so this machine needs no credentials for it. With -from or
-credentials-file, or if the server refuses, the command accesses it directly. With -from, no node is
needed.
`

var snapshotBackupCommand = command.Command{
	Synopsis: "Take a backup at the cluster's destination",
	Usage:    "[options]",
	Help: `Makes a server write a backup to backup.destination now, with the server's credentials and the
cluster's recipients. The backup includes every previously acknowledged write, and the command returns
once the server has verified it. It does not move the schedule, and expires with the scheduled backups
around it. With ACLs, the token needs operator:write.

  $ holdfast snapshot backup
  $ holdfast snapshot backup -json`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		target := command.NewTarget(env, flags)
		asJSON := flags.Bool("json", false, "print JSON")
		return command.WithoutArgs(func(ctx context.Context) error { return takeBackup(ctx, target, *asJSON) })
	},
}

func takeBackup(ctx context.Context, target *command.Target, asJSON bool) error {
	c, _, done, err := target.Client(ctx) // the duration grows with the data
	if err != nil {
		return err
	}
	defer done()
	taken, err := c.TakeBackup(ctx, api.BackupRequest{})
	switch {
	case errors.Is(err, api.ErrBackupsUnsupported):
		return command.Refuse(err.Error(), "Save a file with holdfast snapshot save.")
	case err != nil:
		return err
	case asJSON:
		return command.PrintJSON(target.Env.Stdout, taken)
	}
	printable.Fprintf(target.Env.Stdout, "Saved and verified %s to index %d\n", taken.Name, taken.Index)
	return nil
}

var snapshotListCommand = command.Command{
	Synopsis: "List the backups of a cluster",
	Usage:    "[options]",
	Help: `Lists the cluster's backups, newest first.

` + backupsHelp + `
  $ holdfast snapshot list
  $ holdfast snapshot list -from s3://backups/orders -credentials-file aws.credentials`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		var o backupFiles
		o.define(env, flags)
		return command.WithoutArgs(o.list)
	},
}

var snapshotFetchCommand = command.Command{
	Synopsis: "Download a backup of a cluster",
	Usage:    "[options] [NAME] FILE",
	Help: `Downloads the backup NAME, by default the newest, to FILE. FILE appears only after it is completely
written and verified. An encrypted backup stays encrypted, and is verified only with -identity-file.

` + backupsHelp + `
  $ holdfast snapshot fetch backup.snap && holdfast snapshot restore backup.snap
  $ holdfast snapshot fetch orders-6f2d1c9e-91b04c7a-20261222T120000Z.snap backup.snap`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		var o backupFiles
		o.define(env, flags)
		o.identity.Define(flags)
		return o.fetch
	},
}

// backupFiles holds the flags of the commands that access backups at a destination.
type backupFiles struct {
	command.Target
	destination archive.Destination
	json        bool
	identity    archive.IdentityFile
}

func (o *backupFiles) define(env *command.Env, flags *flag.FlagSet) {
	o.Define(env, flags)
	o.destination.Define(flags)
	flags.BoolVar(&o.json, "json", false, "print JSON")
}

func (o *backupFiles) list(ctx context.Context) error {
	all, err := o.destination.List(ctx, &o.Target)
	if err != nil {
		return err
	}
	if o.json {
		return command.PrintJSON(o.Env.Stdout, append([]api.BackupFile{}, all...))
	}
	w := command.NewTable(o.Env.Stdout, "NAME", "STARTED", "SIZE")
	for _, f := range all {
		w.Printf("%s\t%s\t%s\n", f.Name, f.At.Format(time.RFC3339), command.FormatBytes(f.SizeBytes))
	}
	return w.Flush()
}

func (o *backupFiles) fetch(ctx context.Context, args []string) error {
	if len(args) != 1 && len(args) != 2 {
		return command.Usage("expected one FILE, optionally preceded by the NAME of a backup (by default, the newest): got %d arguments", len(args))
	}
	if err := checkLocal(args[len(args)-1]); err != nil {
		return err
	}
	id, err := o.identity.Read()
	if err != nil {
		return err
	}
	name := args[0]
	if len(args) == 1 {
		all, err := o.destination.List(ctx, &o.Target)
		if err != nil {
			return err
		}
		name, err = archive.Latest(all)
		if err != nil {
			return err
		}
	}
	m, err := untilInterrupted(ctx, func(ctx context.Context) (*offline.ArchiveMeta, error) {
		return o.destination.Fetch(ctx, &o.Target, name, args[len(args)-1], id)
	})
	if err != nil {
		return err
	}
	switch {
	case m == nil && o.json:
		return command.PrintJSON(o.Env.Stdout, struct{ Encrypted, Verified bool }{Encrypted: true})
	case m == nil:
		fmt.Fprintf(o.Env.Stdout, "Fetched %s. It is encrypted, and was not verified without -identity-file.\n", name)
		return nil
	case o.json:
		return command.PrintJSON(o.Env.Stdout, m)
	}
	fmt.Fprintf(o.Env.Stdout, "Fetched and verified %s to index %d\n", name, m.Index)
	return nil
}
