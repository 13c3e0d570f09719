// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package snapshot

import (
	"context"
	"flag"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
)

const backupsHelp = `Without -from, the backup destination is read from a node; with -from, no node is needed. This
command accesses the destination directly, so run it on a node or with credentials for the
destination.
`

var snapshotListCommand = command.Command{
	Synopsis: "List the backups of a cluster",
	Usage:    "[options]",
	Help: `Lists the cluster's scheduled backups, newest first.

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
		o.identity.define(flags)
		return o.fetch
	},
}

// backupFiles holds the flags of the commands that access backups at a destination.
type backupFiles struct {
	command.Target
	from, credentials string
	json              bool
	identity          identityFile
}

func (o *backupFiles) define(env *command.Env, flags *flag.FlagSet) {
	o.Define(env, flags)
	flags.StringVar(&o.from, "from", "", "`destination` of the backups, as in backup.destination: file:///DIR, gs://BUCKET/PREFIX or s3://BUCKET/PREFIX")
	flags.StringVar(&o.credentials, "credentials-file", "", "`file` with credentials for the destination (default: the same sources as the engine)")
	flags.BoolVar(&o.json, "json", false, "print JSON")
}

// find returns the backup destination and the backups that it contains.
func (o *backupFiles) find(ctx context.Context) (options.Backup, []api.BackupFile, error) {
	b, cluster, clusterID := options.Backup{Destination: o.from}, "", ""
	if o.from == "" {
		c, bound, done, err := o.Client(ctx)
		if err != nil {
			return b, nil, err
		}
		defer done()
		is, err := c.Stores(bound)
		if err != nil {
			return b, nil, err
		}
		if is.Backup == nil {
			return b, nil, fmt.Errorf("the cluster %s has no scheduled backups: set backup in its configuration, or specify a destination with -from", is.Cluster)
		}
		b.Destination, b.CredentialsFile, cluster, clusterID = is.Backup.Destination, is.Backup.CredentialsFile, is.Cluster, is.ClusterID
	}
	if o.credentials != "" {
		b.CredentialsFile = o.credentials
	}
	if _, refused := options.ParseDestination(b.Destination); refused != nil {
		return b, nil, command.Usage("-from: %s. %s", refused.Why, refused.Next)
	}
	all, err := node.Backups(ctx, b, cluster, clusterID)
	return b, all, err
}

func (o *backupFiles) list(ctx context.Context) error {
	_, all, err := o.find(ctx)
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
	id, err := o.identity.read()
	if err != nil {
		return err
	}
	b, all, err := o.find(ctx)
	if err != nil {
		return err
	}
	name := args[0]
	if len(args) == 1 {
		if name, err = latest(all); err != nil {
			return err
		}
	}
	m, err := untilInterrupted(ctx, func(ctx context.Context) (*node.ArchiveMeta, error) {
		return node.FetchEncryptedBackup(ctx, b, name, args[len(args)-1], string(id))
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

// recoveryInName matches the part of a backup's name that changes with a recovery.
var recoveryInName = regexp.MustCompile(`-r[0-9a-f]{8}$`)

// latest returns the name of the newest backup, which is the first in all. It fails unless all backups come from the
// same bootstrap of one cluster, because after a total loss the newest backup may be that of an empty cluster.
func latest(all []api.BackupFile) (string, error) {
	if len(all) == 0 {
		return "", fmt.Errorf("%w: the destination has no backups", node.ErrNoBackup)
	}
	cluster := func(f api.BackupFile) string {
		return recoveryInName.ReplaceAllString(f.Name[:strings.LastIndexByte(f.Name, '-')], "")
	}
	for _, f := range all {
		if cluster(f) != cluster(all[0]) {
			return "", command.Usage("found backups of several clusters: specify one from holdfast snapshot list, such as %s", all[0].Name)
		}
	}
	return all[0].Name, nil
}
