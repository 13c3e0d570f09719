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

// look lists the cluster's archives at the destination.
func (a *Agent) look(ctx context.Context, store destination.Store) ([]Kept, error) {
	w, ctx := a.watch(ctx)
	defer w.stop()
	files, err := store.List(ctx)
	if err != nil {
		return nil, w.why(err)
	}
	all := archives(files, a.prefix)
	a.change(func(s *Status) {
		s.Count, s.Last = len(all), nil
		if last, ok := newest(all, time.Now()); ok {
			s.Last = &last
		}
	})
	return all, nil
}

// backUp writes an archive and verifies it by reading it back. It is canceled if this node loses leadership.
func (a *Agent) backUp(ctx context.Context, store destination.Store, changed <-chan struct{}) (Kept, error) {
	crypt, err := backupcrypt.NewEncrypter(strings.Fields(a.cfg.Options.Recipients))
	if err != nil {
		return Kept{}, err
	}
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
				w.cancel(errLed)
			}
		}
	}()
	begun := time.Now()
	made := Kept{Name: backup.Name(a.prefix, begun), Begun: begun}
	if a.cfg.Options.Recipients != "" {
		made.Name += backup.EncryptedSuffix
	}
	a.change(func(s *Status) { s.Running = begun })
	defer a.change(func(s *Status) { s.Running = time.Time{} })
	fill := func(to io.Writer) error {
		out := bufio.NewWriterSize(&counted{to, w, &made.Size}, 256<<10) // the encoder makes many small writes
		if err := crypt.Encrypt(out, func(w io.Writer) error { return a.cfg.Save(ctx, w) }); err != nil {
			return err
		}
		return out.Flush()
	}
	check := func(from io.Reader) error {
		plain, err := crypt.Decrypt(&heard{from, w})
		if err != nil {
			return err
		}
		m, err := backup.Read(plain, backup.Visitor{})
		if err == nil {
			a.cfg.Logger.Info("backup completed", "name", made.Name, "bytes", made.Size, "index", m.Index, "took", time.Since(begun))
		}
		return err
	}
	if err := store.Write(ctx, made.Name, fill, check); err != nil {
		return Kept{}, w.why(err)
	}
	a.change(func(s *Status) { s.Last, s.Count = &made, s.Count+1 })
	return made, nil
}

// tidy deletes expired archives. The caller must have verified the new archive.
func (a *Agent) tidy(ctx context.Context, store destination.Store, made Kept) error {
	all, err := a.look(ctx, store)
	if err != nil {
		return err
	}
	w, ctx := a.watch(ctx)
	defer w.stop()
	var refused error // one locked archive must not prevent deleting the others
	for _, old := range expired(all, a.cfg.Options, made.Name, time.Now()) {
		if err := store.Remove(ctx, old.Name); err != nil {
			refused = cmp.Or(refused, fmt.Errorf("%s: %w", old.Name, w.why(err)))
			if ctx.Err() != nil {
				break
			}
			continue
		}
		w.heard()
		a.cfg.Logger.Info("deleting an old backup", "name", old.Name)
		a.change(func(s *Status) { s.Count-- })
	}
	return refused
}

// watch cancels a context when the destination stops making progress.
type watch struct {
	ctx    context.Context //nolint:containedctx // what it ends
	cancel context.CancelCauseFunc
	timer  *time.Timer
}

func (a *Agent) watch(ctx context.Context) (*watch, context.Context) {
	ctx, cancel := context.WithCancelCause(ctx)
	w := &watch{ctx: ctx, cancel: cancel}
	w.timer = time.AfterFunc(silence, func() {
		a.failed(errSilent) // report now: a call that hangs in the kernel ignores the context
		cancel(errSilent)
	})
	return w, ctx
}

func (w *watch) heard() { w.timer.Reset(silence) }

func (w *watch) stop() {
	w.timer.Stop()
	w.cancel(nil)
}

// why returns the cause of the cancellation if leadership was lost or the destination stalled, and err otherwise.
func (w *watch) why(err error) error {
	if cause := context.Cause(w.ctx); errors.Is(cause, errLed) || errors.Is(cause, errSilent) {
		return cause
	}
	return err
}

// counted is a writer that counts bytes and reports progress to a watch.
type counted struct {
	w     io.Writer
	watch *watch
	n     *int64
}

func (c *counted) Write(b []byte) (int, error) {
	n, err := c.w.Write(b)
	*c.n += int64(n)
	c.watch.heard()
	return n, err
}

type heard struct {
	r     io.Reader
	watch *watch
}

func (h *heard) Read(b []byte) (int, error) {
	h.watch.heard()
	return h.r.Read(b)
}
