// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
)

const backupsPath = "/v1/snapshot/backups"

// ErrBackupsUnsupported means that the server is of 0.6.0, which neither takes nor lists backups on request.
var ErrBackupsUnsupported = errors.New("the servers are too old to take or list backups on request")

// BackupRequest is the body of PUT /v1/snapshot/backups. The zero value requests a backup like the scheduled ones.
type BackupRequest struct {
	// Destination is a URL as in backup.destination. Any other than the cluster's own requires the node's owner token.
	Destination string `json:"destination,omitempty"`
	// Recipients are age public keys that replace the cluster's backup.recipients, for another destination only.
	Recipients []string `json:"recipients,omitempty"`
}

// BackupTaken is a backup that a server has written and verified.
type BackupTaken struct {
	BackupFile
	// ID, Index and Keys are as in SnapshotInfo.
	ID    string `json:"id"`
	Index uint64 `json:"index"`
	Keys  int64  `json:"keys"`
}

// TakeBackup makes a server write a backup with every write that was acknowledged before the call. It returns once the server
// has read the backup back from the destination. It requires operator:write.
func (c *Client) TakeBackup(ctx context.Context, r BackupRequest) (taken BackupTaken, err error) {
	body, err := json.Marshal(r)
	if err != nil {
		return taken, fmt.Errorf("api: backup: %w", err)
	}
	// A repeated request only adds a second backup.
	result, _, _, err := c.call(ctx, request{method: http.MethodPut, path: backupsPath, body: body, idempotent: true})
	if err == nil {
		err = json.Unmarshal(result, &taken)
	}
	return taken, backupsError(err)
}

// Backups lists the cluster's backups at its destination, newest first. It requires operator:read.
func (c *Client) Backups(ctx context.Context) (all []BackupFile, err error) {
	err = c.getJSON(ctx, backupsPath, nil, &all)
	return all, backupsError(err)
}

func backupsError(err error) error {
	if e, ok := errors.AsType[*Error](err); ok && e.Status == http.StatusNotFound {
		return ErrBackupsUnsupported
	}
	return err
}

// FetchBackup streams one of the backups that Backups lists to w, as it is stored. Like a snapshot, it requires acl:write, and
// fails if the node sends no data for 30 seconds.
func (c *Client) FetchBackup(ctx context.Context, name string, w io.Writer) error {
	d, err := c.download(ctx, request{method: http.MethodGet, path: backupsPath + "/" + name})
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Save(w)
}
