// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"
)

// Snapshot begins to save all keys: of a partition, or of all where o names none. It
// has every write that was acknowledged before; with Stale it has what the node
// has that answers, whose age Meta tells.
//
// The caller reads the archive to its end and closes it. An error of reading means that it is
// not whole, and its end is no proof that it is: check the archive.
func (c *Client) Snapshot(ctx context.Context, o Read) (io.ReadCloser, Meta, error) {
	resp, err := c.do(ctx, request{method: http.MethodGet, path: "/v1/snapshot", query: o.query()})
	if err != nil {
		return nil, Meta{}, err
	}
	if resp.StatusCode != http.StatusOK {
		defer func() { _ = resp.Body.Close() }() // nothing of it is wanted
		return nil, Meta{}, newError(resp.Request, resp)
	}
	return resp.Body, meta(resp.Header), nil
}

// snapshotSilence is how long a node that sends a snapshot may send nothing. It is above the time that it waits for a
// leader.
const snapshotSilence = 30 * time.Second

// SaveSnapshot writes a snapshot to w as a node sends it. Without an error the node said that this was all of it; whether
// it is whole where w leads to, CheckSnapshot says. A node that is silent for long is given up.
func (c *Client) SaveSnapshot(ctx context.Context, w io.Writer, o Read) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silent := time.AfterFunc(snapshotSilence, func() { cancel(fmt.Errorf("the node sent no data for %v", snapshotSilence)) })
	defer silent.Stop()
	body, _, err := c.Snapshot(ctx, o)
	if err != nil {
		return errors.Join(err, context.Cause(ctx))
	}
	defer func() { _ = body.Close() }() // it was only read
	buf := make([]byte, 256<<10)
	for {
		n, err := body.Read(buf)
		silent.Reset(snapshotSilence)
		if _, werr := w.Write(buf[:n]); werr != nil {
			return werr
		}
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("the node sent an incomplete snapshot: %w: check its log, or use another node", errors.Join(err, context.Cause(ctx)))
		}
	}
}

// keepACLsLevel is the format level that introduced Restore.KeepACLs.
const keepACLsLevel = 6

// Restore is what to restore.
type Restore struct {
	// Partition alone, where it is not empty; else all that the archive has.
	Partition string
	// OtherCluster allows the archive of another cluster.
	OtherCluster bool
	// OnlyEmpty refuses it where the cluster holds keys: nothing can be lost by it.
	OnlyEmpty bool
	// KeepACLs keeps the cluster's tokens, policies and roles instead of restoring the archive's.
	KeepACLs bool
}

// RestoreSnapshot puts the keys of an archive of size bytes in the place of those of the cluster, for
// every reader at once. It returns when that is done.
//
// An Error means that nothing was changed, unless it says so of a partition. Where the connection
// breaks it is ErrOutcomeUnknown.
func (c *Client) RestoreSnapshot(ctx context.Context, archive io.ReaderAt, size int64, o Restore) error {
	return c.sendSnapshot(ctx, http.MethodPut, archive, size, o)
}

// CheckRestore returns the error with which RestoreSnapshot would be refused now, and changes nothing. Servers before
// 0.3.0 respond with status 405.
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
		// An older server would ignore the parameter and replace the ACLs.
		l, err := c.Level(ctx, "")
		if err != nil {
			return fmt.Errorf("nothing was restored: checking that the servers can keep their ACLs: %w", err)
		}
		if max(l.Level, l.Known) < keepACLsLevel {
			return fmt.Errorf("nothing was restored: keeping the ACLs needs level %d: upgrade all servers, then run `holdfast operator level -raise`", keepACLsLevel)
		}
		q.Set("keep-acls", "")
	}
	if c.sign != nil && c.more.Get("X-Consul-Token") == "" { // a 403 may be lost while the archive is being sent
		c.signs.Store(true)
	}
	_, _, _, err := c.call(ctx, request{method: method, path: "/v1/snapshot", query: q, file: io.NewSectionReader(archive, 0, size)})
	return err
}
