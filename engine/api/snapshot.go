// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import (
	"context"
	"fmt"
	"io"
	"net/http"
)

// Snapshot starts to download a snapshot of o.Partition, or of all partitions if that is empty. The snapshot contains
// every write that was acknowledged before the call. With Stale it contains the responding node's state, whose age Meta
// reports.
//
// The caller must read the archive and close it. A read error means that the archive is incomplete, but io.EOF does not
// prove that it is complete: verify it with CheckSnapshot.
func (c *Client) Snapshot(ctx context.Context, o Read) (io.ReadCloser, Meta, error) {
	resp, err := c.stream(ctx, snapshotRequest(o))
	if err != nil {
		return nil, Meta{}, err
	}
	return resp.Body, meta(resp.Header), nil
}

func snapshotRequest(o Read) request {
	return request{method: http.MethodGet, path: "/v1/snapshot", query: o.query()}
}

// stream returns a successful response with its body unread.
func (c *Client) stream(ctx context.Context, r request) (*http.Response, error) {
	resp, err := c.do(ctx, r)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		defer func() { _ = resp.Body.Close() }() // the close error is irrelevant
		return nil, newError(resp.Request, resp)
	}
	return resp, nil
}

// SaveSnapshot streams a snapshot to w, like SnapshotDownload.Save.
func (c *Client) SaveSnapshot(ctx context.Context, w io.Writer, o Read) error {
	d, err := c.DownloadSnapshot(ctx, o)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Save(w)
}

// Restore holds the options of a restore.
type Restore struct {
	// Partition restricts the restore to one partition. If it is empty, the whole archive is restored.
	Partition string
	// OtherCluster allows an archive from another cluster.
	OtherCluster bool
	// OnlyEmpty rejects the restore if the cluster holds any keys, so that no data can be lost.
	OnlyEmpty bool
	// KeepACLs keeps the cluster's tokens, policies and roles instead of restoring the archive's.
	KeepACLs bool
}

// RestoreSnapshot replaces the cluster's keys with those of an archive of size bytes, atomically for readers. It
// returns when the restore is complete.
//
// An *Error means that nothing was changed, unless its message names a partition that was restored. If the connection
// breaks, the error is ErrOutcomeUnknown.
func (c *Client) RestoreSnapshot(ctx context.Context, archive io.ReaderAt, size int64, o Restore) error {
	return c.sendSnapshot(ctx, http.MethodPut, archive, size, o)
}

// CheckRestore returns the error with which RestoreSnapshot would be refused now, and changes nothing.
func (c *Client) CheckRestore(ctx context.Context, archive io.ReaderAt, size int64, o Restore) error {
	return c.sendSnapshot(ctx, http.MethodPost, archive, size, o)
}

func (c *Client) sendSnapshot(ctx context.Context, method string, archive io.ReaderAt, size int64, o Restore) error {
	q := partitionQuery(o.Partition)
	if method == http.MethodPost {
		q.Set("dry-run", "")
	}
	if o.OtherCluster {
		q.Set("other-cluster", "")
	}
	if o.OnlyEmpty {
		q.Set("only-empty", "")
	}
	if o.KeepACLs {
		if err := c.requireFloor(ctx, ""); err != nil {
			return fmt.Errorf("nothing was restored: checking that the servers can keep their ACLs: %w", err)
		}
		q.Set("keep-acls", "")
	}
	if c.sign != nil && c.header.Get("X-Consul-Token") == "" { // a 403 may be lost while the archive is being sent
		c.signs.Store(true)
	}
	_, _, _, err := c.call(ctx, request{method: method, path: "/v1/snapshot", query: q, file: io.NewSectionReader(archive, 0, size)})
	return err
}
