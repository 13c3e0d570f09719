// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/backupcrypt"
)

// list lists the cluster's archives at the destination.
func (a *Agent) list(ctx context.Context, store destination.Store) ([]Archive, error) {
	w, ctx := a.watch(ctx)
	defer w.stop()
	began := time.Now()
	files, err := store.List(ctx)
	if err != nil {
		return nil, w.cause(err)
	}
	all := archives(files, a.prefix)
	a.change(func(s *Status) {
		last, ok := newest(all, time.Now())
		if s.Last != nil && (!ok || last.Name != s.Last.Name && last.Begun.Before(s.Last.Begun)) {
			s.Lost = time.Now()
		}
		s.Count, s.Last, s.Listed = len(all), nil, began
		if ok {
			s.setLast(last)
		}
	})
	return all, nil
}

// backUp writes a scheduled backup. It is canceled if this node loses leadership.
func (a *Agent) backUp(ctx context.Context, store destination.Store, changed <-chan struct{}) (Archive, error) {
	w, ctx := a.watch(ctx)
	defer w.stop()
	go func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-changed:
			}
			var leads bool
			if leads, changed = a.cfg.Leads(); !leads {
				w.cancel(errLostLeadership)
			}
		}
	}()
	begun := time.Now()
	a.change(func(s *Status) { s.Running = begun })
	defer a.change(func(s *Status) { s.Running = time.Time{} })
	made, _, err := a.write(ctx, w, store, Archive{Name: backup.Name(a.prefix, begun), Begun: begun})
	return made, err
}

// Take writes a backup now, on any server, and deletes nothing. It does not need Run, and may be called concurrently with it.
func (a *Agent) Take(ctx context.Context) (Archive, *backup.Meta, error) {
	store, err := a.cfg.Open(ctx)
	if err != nil {
		return Archive{}, nil, err
	}
	defer func() { _ = store.Close() }() // no operation is in progress
	w, ctx := a.watch(ctx)
	defer w.stop()
	begun := time.Now().Truncate(time.Millisecond) // as in the name
	return a.write(ctx, w, store, Archive{Name: backup.RequestedName(a.cfg.Prefix(), begun), Begun: begun})
}

// write writes an archive and verifies it by reading it back. It completes the name and the size of made. ctx is that of w.
func (a *Agent) write(ctx context.Context, w *watchdog, store destination.Store, made Archive) (Archive, *backup.Meta, error) {
	crypt, err := backupcrypt.NewEncrypter(strings.Fields(a.cfg.Options.Recipients))
	if err != nil {
		return Archive{}, nil, err
	}
	if a.cfg.Options.Recipients != "" {
		made.Name += backup.EncryptedSuffix
	}
	fill := func(to io.Writer) error {
		out := bufio.NewWriterSize(&progressWriter{to, w, &made.Size}, 256<<10) // the encoder makes many small writes
		if err := crypt.Encrypt(out, func(w io.Writer) error { return a.cfg.Save(ctx, w) }); err != nil {
			return err
		}
		return out.Flush()
	}
	var meta *backup.Meta
	check := func(from io.Reader) error {
		plain, err := crypt.Decrypt(&progressReader{from, w})
		if err != nil {
			return err
		}
		meta, err = backup.Read(plain, backup.Visitor{})
		return err
	}
	if err := store.Write(ctx, made.Name, fill, check); err != nil {
		return Archive{}, nil, w.cause(err)
	}
	a.cfg.Logger.Info("backup completed", "name", made.Name, "bytes", made.Size, "index", meta.Index, "took", time.Since(made.Begun))
	a.change(func(s *Status) {
		s.Count++
		s.setLast(made)
	})
	return made, meta, nil
}

// deleteExpired deletes expired archives. The caller must have verified the new archive.
func (a *Agent) deleteExpired(ctx context.Context, store destination.Store, made Archive) error {
	all, err := a.list(ctx, store)
	if err != nil {
		return err
	}
	w, ctx := a.watch(ctx)
	defer w.stop()
	var refused error // one locked archive must not prevent deleting the others
	for _, old := range expired(all, a.cfg.Options, made.Name, time.Now()) {
		if err := store.Remove(ctx, old.Name); err != nil {
			refused = cmp.Or(refused, fmt.Errorf("%s: %w", old.Name, w.cause(err)))
			if ctx.Err() != nil {
				break
			}
			continue
		}
		w.progress()
		a.cfg.Logger.Info("deleting an old backup", "name", old.Name)
		a.change(func(s *Status) { s.Count-- })
	}
	return refused
}

// watchdog cancels a context when the destination stops making progress.
type watchdog struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	timer  *time.Timer
}

func (a *Agent) watch(ctx context.Context) (*watchdog, context.Context) {
	ctx, cancel := context.WithCancelCause(ctx)
	w := &watchdog{ctx: ctx, cancel: cancel}
	w.timer = time.AfterFunc(stallTimeout, func() {
		a.failed(errStalled) // report now: a call that hangs in the kernel ignores the context
		cancel(errStalled)
	})
	return w, ctx
}

func (w *watchdog) progress() { w.timer.Reset(stallTimeout) }

func (w *watchdog) stop() {
	w.timer.Stop()
	w.cancel(nil)
}

// cause returns the cause of the cancellation if leadership was lost or the destination stalled, and err otherwise.
func (w *watchdog) cause(err error) error {
	if cause := context.Cause(w.ctx); errors.Is(cause, errLostLeadership) || errors.Is(cause, errStalled) {
		return cause
	}
	return err
}

// progressWriter is a writer that counts bytes and reports progress to a watch.
type progressWriter struct {
	w     io.Writer
	watch *watchdog
	n     *int64
}

func (c *progressWriter) Write(b []byte) (int, error) {
	n, err := c.w.Write(b)
	*c.n += int64(n)
	c.watch.progress()
	return n, err
}

type progressReader struct {
	r     io.Reader
	watch *watchdog
}

func (h *progressReader) Read(b []byte) (int, error) {
	h.watch.progress()
	return h.r.Read(b)
}
