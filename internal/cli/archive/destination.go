// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package archive

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/offline"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/backupcrypt"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// Destination holds the flags that locate scheduled backups.
type Destination struct{ from, credentials string }

// Define defines the flags.
func (d *Destination) Define(flags *flag.FlagSet) {
	flags.StringVar(&d.from, "from", "", "`destination` of the backups, as in backup.destination: file:///DIR, gs://BUCKET/PREFIX or s3://BUCKET/PREFIX")
	flags.StringVar(&d.credentials, "credentials-file", "", "`file` with credentials for the destination (default: the same sources as the engine)")
}

// Given reports whether -from is set.
func (d *Destination) Given() bool { return d.from != "" }

// List returns the backups, newest first.
func (d *Destination) List(ctx context.Context, t *command.Target) ([]api.BackupFile, error) {
	var refusal error
	if d.throughServer() {
		var all []api.BackupFile
		refusal = t.Call(ctx, func(ctx context.Context, c *api.Client) (err error) {
			all, err = c.Backups(ctx)
			return err
		})
		if !mayWorkDirectly(refusal) {
			return all, refusal
		}
	}
	at, err := d.locate(ctx, t)
	if err != nil {
		return nil, afterRefusal(refusal, err)
	}
	all, err := offline.Backups(ctx, at.Backup, at.cluster, at.clusterID)
	return all, afterRefusal(refusal, err)
}

// afterRefusal adds a server's refusal to the error of the direct access that followed it. Either may be nil.
func afterRefusal(refusal, err error) error {
	if refusal == nil || err == nil {
		return err
	}
	return fmt.Errorf("%w; direct access failed too: %w", refusal, err)
}

// Fetch downloads a backup to a file, as offline.SaveBackup does.
func (d *Destination) Fetch(ctx context.Context, t *command.Target, name, file string, id backupcrypt.Identity) (*offline.ArchiveMeta, error) {
	var refusal error
	if d.throughServer() && !strings.Contains(name, "/") { // offline.ReadBackup refuses a path
		c, _, done, err := t.Client(ctx)
		if err != nil {
			return nil, err
		}
		defer done()
		m, err := offline.SaveBackup(ctx, file, id, func(w io.Writer) error { return c.FetchBackup(ctx, name, w) })
		if !mayWorkDirectly(err) {
			return m, err
		}
		refusal = err
	}
	at, err := d.locate(ctx, t)
	if err != nil {
		return nil, afterRefusal(refusal, err)
	}
	m, err := offline.SaveBackup(ctx, file, id, func(w io.Writer) error { return offline.ReadBackup(ctx, at.Backup, name, w) })
	return m, afterRefusal(refusal, err)
}

// throughServer reports whether a server accesses the destination, with its own credentials.
func (d *Destination) throughServer() bool { return d.from == "" && d.credentials == "" }

// mayWorkDirectly reports whether this machine's credentials may succeed where a server has refused: the server is of the
// previous release, the token may only learn the destination, or the backup is another cluster's.
func mayWorkDirectly(err error) bool {
	e, refused := errors.AsType[*api.Error](err)
	return errors.Is(err, api.ErrBackupsUnsupported) || (refused && (e.Status == http.StatusForbidden || e.Status == http.StatusNotFound))
}

// A place is a destination, and the cluster whose backups are wanted. cluster is empty for all clusters.
type place struct {
	options.Backup
	cluster, clusterID string
}

// locate returns the destination for direct access. Without -from, a node names it.
func (d *Destination) locate(ctx context.Context, t *command.Target) (at place, err error) {
	at.Destination = d.from
	if d.from == "" {
		err := t.Call(ctx, func(ctx context.Context, c *api.Client) (err error) {
			at, err = placeOf(ctx, c)
			return err
		})
		if err != nil {
			return at, err
		}
	}
	at.CredentialsFile = cmp.Or(d.credentials, at.CredentialsFile)
	if _, refused := options.ParseDestination(at.Destination); refused != nil {
		return at, command.Usage("-from: %s. %s", refused.Why, refused.Next)
	}
	return at, nil
}

func placeOf(ctx context.Context, c *api.Client) (place, error) {
	is, err := c.Stores(ctx)
	switch {
	case err != nil:
		return place{}, err
	case is.Backup == nil && len(is.Stores) == 0:
		return place{}, fmt.Errorf("the node %s does not know where the backups are: specify a running server with -http-addr, or a destination with -from", is.Node)
	case is.Backup == nil:
		return place{}, fmt.Errorf("the cluster %s has no scheduled backups: set backup in its configuration, or specify a destination with -from", is.Cluster)
	case health.DestinationWithheld(is.Backup):
		return place{}, command.Refuse("the node "+is.Node+" withholds the destination of its backups",
			"Use a token with operator:read, or specify the destination with -from.")
	}
	return place{options.Backup{Destination: is.Backup.Destination, CredentialsFile: is.Backup.CredentialsFile}, is.Cluster, is.ClusterID}, nil
}

// recoveryInName matches the part of a backup's name that changes with a recovery.
var recoveryInName = lazyregexp.New(`-r[0-9a-f]{8}$`)

// Latest returns the name of the newest backup, which is the first in all. It fails unless all backups come from the
// same bootstrap of one cluster, because after a total loss the newest backup may be that of an empty cluster.
func Latest(all []api.BackupFile) (string, error) {
	if len(all) == 0 {
		return "", fmt.Errorf("%w: the destination has no backups", offline.ErrNoBackup)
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
