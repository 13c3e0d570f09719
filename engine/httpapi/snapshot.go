// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
)

// Archiver is a Backend that can put all of its keys into an archive.
type Archiver interface {
	// Archive begins an archive of a partition, of all where the name is empty. With
	// Stale it has what this node has. Otherwise it has every write that was acknowledged
	// before the call, without which there is none: ErrNoLeader where nobody leads.
	Archive(ctx context.Context, partition string, c Consistency) (Archive, Meta, error)
}

// Archive is written once, from memory, while the node goes on. Its owner closes it.
type Archive interface {
	io.WriterTo
	io.Closer
}

const (
	// maxArchives is how many archives a node sends at a time: each keeps a processor busy.
	maxArchives = 2
	// archiveStep is what a client has archiveTime for. An archive may take as long as it
	// likes, as long as somebody reads it.
	archiveStep = 256 << 10
	archiveTime = 30 * time.Second
)

var (
	gzipType = []string{"application/x-gzip"}

	errTooManyArchives = &statusError{http.StatusTooManyRequests, "this node is already sending two snapshots: use another node, or retry when they have finished"}
)

// snapshot answers /v1/snapshot, Consul's path of what is an archive here: a
// snapshot is what raft takes of a state machine.
func (h *handler) snapshot(w http.ResponseWriter, r *http.Request, p *params) error {
	if r.Method == http.MethodPut || r.Method == http.MethodPost {
		return h.restore(w, r, p)
	}
	if h.archiver == nil {
		return &statusError{http.StatusNotImplemented, "this node does not support saving snapshots"}
	}
	select {
	case h.archives <- struct{}{}:
		defer func() { <-h.archives }()
	default:
		return errTooManyArchives
	}
	partition := p.partition
	if !p.named {
		partition = ""
	}
	c := p.consistency()
	a, meta, err := h.archiver.Archive(r.Context(), partition, c)
	if err == nil && c == Stale && p.maxStale > 0 && meta.LastContact > p.maxStale {
		_ = a.Close() // it holds memory and nothing else
		c = Default
		a, meta, err = h.archiver.Archive(r.Context(), partition, c)
	}
	if err != nil {
		return err
	}
	defer func() { _ = a.Close() }()
	if err := h.check(r.Context(), acl.ACL, "", acl.Write); err != nil { // the node may have caught up since admit
		return err
	}
	writeMeta(w.Header(), meta.Index, meta, c)
	w.Header()["Content-Type"] = gzipType
	out := bufio.NewWriterSize(&patient{w, http.NewResponseController(w)}, archiveStep)
	if _, err = a.WriteTo(out); err == nil {
		err = out.Flush()
	}
	if err != nil {
		h.log.Info("a snapshot response was truncated", "client", r.RemoteAddr, "error", err)
		panic(http.ErrAbortHandler) // the client has to see that it is not whole
	}
	return nil
}

// patient bounds the time of each write, in place of that of the whole answer.
type patient struct {
	w  io.Writer
	rc *http.ResponseController
}

func (p *patient) Write(b []byte) (int, error) {
	_ = p.rc.SetWriteDeadline(time.Now().Add(archiveTime)) // what has no deadline is a test
	return p.w.Write(b)
}
