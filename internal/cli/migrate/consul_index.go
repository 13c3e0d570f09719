// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strconv"
	"time"
	"uuid"

	"golang.org/x/sync/errgroup"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/consuldata"
)

const (
	// Holdfast still serves while Consul's index is raised, so the new index has a margin. restoreMargin costs nothing,
	// whereas each step of writeMargin costs a write.
	restoreMargin = 1_000_000_000
	writeMargin   = 1000
	// restoreLead is how far a fenced Consul must be ahead to need no restore. A lead of a few entries would not last.
	restoreLead = restoreMargin / 2
	// maxWriteGap is the largest difference between the indexes that writes are used for.
	maxWriteGap = 100_000
	// indexWriters is the number of concurrent writes. Consul commits them in batches, and accepts 200 connections of a client.
	indexWriters = 32

	snapshotPath = "/v1/snapshot"
)

// raiseIndex makes every later change in Consul have an index higher than above. A blocking query that comes from Holdfast
// would otherwise miss changes until it times out. If that cannot be done safely, raiseIndex returns a warning.
//
// If fenced is set, it restores a snapshot, which loses every concurrent write. The caller must have verified the fence,
// and must keep it after an error, because the restore may still be running. The restore restarts the TTLs of Consul's
// sessions, and ends its lock delays.
func (c *consul) raiseIndex(ctx context.Context, above uint64, fenced bool) (warning string, err error) {
	index, err := c.knownIndex(ctx)
	if err != nil || index > above+restoreLead || !fenced && index > above {
		return "", err
	}
	if fenced {
		err = c.restore(ctx, func(saved uint64) (uint64, bool) { return above + restoreMargin, saved <= above+restoreLead })
	} else {
		warning, err = c.writeAbove(ctx, above, index)
	}
	if err == nil && warning == "" {
		err = c.verifyAbove(ctx, above)
	}
	if err != nil {
		return "", fmt.Errorf("raising Consul's index above %d: %w", above, err)
	}
	return warning, nil
}

// knownIndex returns an index that Consul has reached. It is recent if the agent is a server. The index of a query is only
// that of the last change of its result.
func (c *consul) knownIndex(ctx context.Context) (uint64, error) {
	var self struct {
		Stats struct {
			Raft struct {
				Applied uint64 `json:"applied_index,string"`
			}
		}
	}
	_, err := c.get(ctx, "/v1/agent/self", &self)
	return max(self.Stats.Raft.Applied, c.Index()), err
}

// verifyAbove returns an error unless Consul's index is higher than above.
func (c *consul) verifyAbove(ctx context.Context, above uint64) error {
	index, err := c.knownIndex(ctx)
	if err != nil || index > above {
		return err
	}
	// The agent is a client or lags behind. A snapshot comes from the leader.
	resp, err := c.stream(ctx, http.MethodGet, nil)
	if err != nil {
		return err
	}
	_ = resp.Body.Close() // only the header is needed
	if index := indexOf(resp); index <= above {
		return fmt.Errorf("it is still %d", index)
	}
	return nil
}

// writeAbove advances Consul's index, which is at least index, by deleting a key that does not exist. Each such request
// takes an entry of the log, but changes nothing and wakes no watcher.
func (c *consul) writeAbove(ctx context.Context, above, index uint64) (warning string, err error) {
	gap := above - index
	if gap > maxWriteGap {
		return fmt.Sprintf("Consul's index is about %d below Holdfast's, and only a fenced Consul can be advanced that far. "+
			"Restart every watcher, such as Nomad and consul-template, once it uses Consul, or it misses changes until its query times out.", gap), nil
	}
	writer := c.withConnections(indexWriters)
	defer writer.http.CloseIdleConnections()
	missing := request{method: http.MethodDelete, path: "/v1/kv/" + uuid.NewV4().String()}
	group, writing := errgroup.WithContext(ctx)
	group.SetLimit(indexWriters)
	for range gap + writeMargin {
		if writing.Err() != nil {
			break
		}
		group.Go(func() error {
			_, err := writer.do(writing, missing, nil)
			return err
		})
	}
	return "", group.Wait()
}

// withConnections returns a client for the same cluster that keeps n connections open.
func (c *client) withConnections(n int) *client {
	other := &client{http: new(*c.http), bases: c.bases, header: c.header, marked: c.marked}
	other.current.Store(c.current.Load())
	if transport, ok := c.http.Transport.(*http.Transport); ok {
		transport = transport.Clone()
		transport.MaxIdleConnsPerHost = n
		other.http.Transport = transport
	}
	return other
}

// EndWatches restores Consul's own snapshot, which ends every blocking query and every agent's subscription to services. The
// fence refuses only new calls, and an agent would answer from a subscription for as long as its clients keep asking. The caller
// must have verified the fence, as for raiseIndex. guard may refuse the restore.
func (f Fleet) EndWatches(ctx context.Context, guard func(context.Context) error) error {
	f.c.guard = guard
	return f.c.restore(ctx, func(saved uint64) (uint64, bool) { return saved, true })
}

// restore streams a snapshot of Consul back to it, with the index that reindex returns for the saved one. Raft continues above
// the index of a snapshot that it restores. Consul verifies the whole archive first, so an interrupted upload changes nothing.
func (c *consul) restore(ctx context.Context, reindex func(saved uint64) (index uint64, needed bool)) error {
	bound, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	idle := time.AfterFunc(responseTimeout, func() { cancel(fmt.Errorf("no progress for %v", responseTimeout)) })
	defer idle.Stop()
	saved, err := c.stream(bound, http.MethodGet, nil)
	if err != nil {
		return err
	}
	defer func() { _ = saved.Body.Close() }() // it was only read
	index, needed := reindex(indexOf(saved))
	if !needed {
		return nil
	}

	upload, archive := io.Pipe()
	rewritten := make(chan error, 1) // receives the one result of the goroutine
	go func() {
		err := consuldata.Reindex(archive, &progressReader{saved.Body, idle}, index, func() error {
			if c.guard == nil {
				return nil
			}
			return c.guard(bound)
		})
		rewritten <- err
		archive.CloseWithError(err)
	}()
	restored, err := c.stream(bound, http.MethodPut, upload)
	if err == nil {
		_ = restored.Body.Close() // it is empty
	}
	cancel(nil)
	_ = upload.Close() // it cannot fail
	if cause := <-rewritten; errors.Is(cause, consuldata.ErrForeign) || errors.Is(cause, consuldata.ErrHoldfast) {
		return cause // unlike a broken download, this would recur
	}
	return err
}

// progressReader postpones a timeout with every read.
type progressReader struct {
	io.Reader
	idle *time.Timer
}

func (r *progressReader) Read(p []byte) (int, error) {
	r.idle.Reset(responseTimeout)
	return r.Reader.Read(p)
}

// stream saves or restores a snapshot. Unlike do, it buffers neither body. The caller must close that of the response.
func (c *client) stream(ctx context.Context, method string, body io.Reader) (*http.Response, error) {
	at := c.current.Load()
	u := *c.bases[int(at)%len(c.bases)]
	u.Path = snapshotPath
	req, err := http.NewRequestWithContext(ctx, method, u.String(), body)
	if err != nil {
		return nil, err
	}
	maps.Copy(req.Header, c.header)
	resp, err := c.http.Do(req)
	if err == nil && resp.StatusCode == http.StatusOK {
		return resp, nil
	}
	if err == nil {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 4<<10))
		_ = resp.Body.Close() // it was only read
		refusal := &api.Error{Status: resp.StatusCode, Method: method, Path: u.Path, Node: u.Host, Body: string(text)}
		if !isTransient(refusal) {
			return nil, refusal
		}
		err = refusal
	}
	if errors.Is(context.Cause(ctx), context.Canceled) {
		return nil, ctx.Err()
	}
	c.current.CompareAndSwap(at, at+1)
	return nil, transientError{err}
}

func indexOf(resp *http.Response) uint64 {
	index, _ := strconv.ParseUint(resp.Header.Get("X-Consul-Index"), 10, 64) // 0 if it is missing
	return index
}
