// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

const (
	// BackupRecipientsHeader accompanies a snapshot. It has the server's backup.recipients, separated by spaces, or NoRecipients.
	BackupRecipientsHeader = "Holdfast-Backup-Recipients"
	// NoRecipients means that the server takes no encrypted backups.
	NoRecipients = "none"
)

// ErrRecipientsUnknown is returned by SnapshotDownload.BackupRecipients if a server of 0.6.0 does not disclose them.
var ErrRecipientsUnknown = errors.New("the cluster encrypts its backups, but its servers are too old to name the recipients")

// snapshotIdleTimeout is the idle timeout of a snapshot download. It is longer than the time that a node waits for a
// leader.
const snapshotIdleTimeout = 30 * time.Second

// A SnapshotDownload is a snapshot that a node has started to send. It fails if the node sends no data for 30 seconds.
type SnapshotDownload struct {
	client *Client
	resp   *http.Response
	ctx    context.Context // that of the request
	cancel context.CancelCauseFunc
	silent *time.Timer
}

// DownloadSnapshot requests a snapshot, as Snapshot does. The caller must close it.
func (c *Client) DownloadSnapshot(ctx context.Context, o Read) (*SnapshotDownload, error) {
	return c.download(ctx, snapshotRequest(o))
}

func (c *Client) download(ctx context.Context, r request) (*SnapshotDownload, error) {
	d := &SnapshotDownload{client: c}
	d.ctx, d.cancel = context.WithCancelCause(ctx)
	d.silent = time.AfterFunc(snapshotIdleTimeout, func() { d.cancel(fmt.Errorf("the node sent no data for %v", snapshotIdleTimeout)) })
	var err error
	d.resp, err = c.stream(d.ctx, r)
	if err != nil {
		err = errors.Join(err, context.Cause(d.ctx))
		d.Close()
		return nil, err
	}
	return d, nil
}

// BackupRecipients returns the age public keys to which the cluster encrypts its scheduled backups, if it does. The snapshot itself
// arrives unencrypted.
func (d *SnapshotDownload) BackupRecipients() ([]string, error) {
	switch named := d.resp.Header.Get(BackupRecipientsHeader); named {
	case NoRecipients:
		return nil, nil
	case "":
		return d.client.recipientsInStatus(d.ctx)
	default:
		return strings.Fields(named), nil
	}
}

// recipientsInStatus is BackupRecipients for a server of 0.6.0, which reports them only in its running configuration.
func (c *Client) recipientsInStatus(ctx context.Context) ([]string, error) {
	const failed = "checking whether the cluster encrypts its backups: %w"
	node, err := c.Stores(ctx)
	if err != nil {
		return nil, fmt.Errorf(failed, err)
	}
	if c.datacenter != "" && !strings.EqualFold(c.datacenter, node.Datacenter) {
		return nil, fmt.Errorf(failed, errors.New("the servers of that datacenter are too old to report it"))
	}
	cluster := struct{ Backup *Backup }{node.Backup}
	if len(node.Stores) == 0 { // a client node
		if err := c.getJSON(ctx, "/_status/cluster", nil, &cluster); err != nil {
			return nil, fmt.Errorf(failed, err)
		}
	}
	if cluster.Backup == nil || !cluster.Backup.Encrypted {
		return nil, nil
	}
	if node.Config == nil || node.Config.Values["backup.recipients"] == "" {
		return nil, ErrRecipientsUnknown
	}
	return strings.Fields(node.Config.Values["backup.recipients"]), nil
}

// Save streams the snapshot to w. A nil error means that the node finished its response; use CheckSnapshot to verify the
// stored copy.
func (d *SnapshotDownload) Save(w io.Writer) error {
	buf := make([]byte, 256<<10)
	for {
		n, err := d.resp.Body.Read(buf)
		d.silent.Reset(snapshotIdleTimeout)
		if _, werr := w.Write(buf[:n]); werr != nil {
			return werr
		}
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("the node sent an incomplete snapshot: %w: check its log, or use another node", errors.Join(err, context.Cause(d.ctx)))
		}
	}
}

// Close ends the download.
func (d *SnapshotDownload) Close() {
	d.silent.Stop()
	if d.resp != nil {
		_ = d.resp.Body.Close() // read-only
	}
	d.cancel(nil)
}
