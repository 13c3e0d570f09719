// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operatorhttp

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
)

// Archiver is a Backend that can write all of its keys to an archive.
type Archiver interface {
	// Archive starts an archive of a partition, or of all partitions if the name is empty. With Stale it contains this
	// node's current state. Otherwise it contains every write that was acknowledged before the call, and the error is
	// ErrNoLeader if no leader is available.
	Archive(ctx context.Context, partition string, c contract.Consistency) (Archive, contract.Meta, error)
}

// Archive is a snapshot in memory that can be written once while the node keeps serving. The caller must close it.
type Archive interface {
	io.WriterTo
	io.Closer
}

const (
	// maxArchives limits the number of archives that a node sends concurrently, because each keeps a CPU busy.
	maxArchives = 2
	// A client must read each archiveStep bytes within archiveTime. The total duration is unlimited.
	archiveStep = 256 << 10
	archiveTime = 30 * time.Second
)

var (
	gzipType = []string{"application/x-gzip"}

	errTooManyArchives = request.Error(http.StatusTooManyRequests, "this node is already sending two snapshots: use another node, or retry when they have finished")
)

// Snapshot serves /v1/snapshot. Consul's snapshots are called archives in this code, to distinguish them from raft's
// snapshots of a state machine.
func (e *Endpoints) Snapshot(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	if r.Method == http.MethodPut || r.Method == http.MethodPost {
		return e.restore(w, r, p)
	}
	archiver, ok := e.cfg.Backend.(Archiver)
	if !ok {
		return request.Error(http.StatusNotImplemented, "this node does not support saving snapshots")
	}
	select {
	case e.archives <- struct{}{}:
		defer func() { <-e.archives }()
	default:
		return errTooManyArchives
	}
	partition := p.Partition
	if !p.HasPartition {
		partition = ""
	}
	c := p.Consistency()
	a, meta, err := archiver.Archive(r.Context(), partition, c)
	if err == nil && c == contract.Stale && p.MaxStale > 0 && meta.LastContact > p.MaxStale {
		_ = a.Close() // only releases memory
		c = contract.Default
		a, meta, err = archiver.Archive(r.Context(), partition, c)
	}
	if err != nil {
		return err
	}
	defer func() { _ = a.Close() }()
	if err := e.guard.Check(r.Context(), acl.ACL, "", acl.Write); err != nil { // the node may have caught up since the request was admitted
		return err
	}
	request.WriteMeta(w.Header(), meta.Index, meta, c)
	w.Header()["Content-Type"] = gzipType
	out := bufio.NewWriterSize(&deadlineWriter{w, http.NewResponseController(w)}, archiveStep)
	if _, err = a.WriteTo(out); err == nil {
		err = out.Flush()
	}
	if err != nil {
		e.node.Log.Info("a snapshot response was truncated", "client", r.RemoteAddr, "error", err)
		panic(http.ErrAbortHandler) // the client must notice that the archive is incomplete
	}
	return nil
}

// deadlineWriter applies a deadline to each write instead of to the whole response.
type deadlineWriter struct {
	w  io.Writer
	rc *http.ResponseController
}

func (p *deadlineWriter) Write(b []byte) (int, error) {
	_ = p.rc.SetWriteDeadline(time.Now().Add(archiveTime)) // fails only for a test's ResponseWriter
	return p.w.Write(b)
}
