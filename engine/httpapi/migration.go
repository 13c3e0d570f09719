// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"bufio"
	"context"
	"encoding/json"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/trait"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/importer"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// migrator is a Backend that holdfast migrate can copy into and out of.
type migrator interface{ Migration() *importer.Gate }

// admitDuringMigration refuses requests for replicated data while a migration is in progress.
func (h *handler) admitDuringMigration(ctx context.Context, traits trait.Set) error {
	if h.migrator == nil || h.migrator.Migration().Err() == nil || traits.Has(trait.DuringMigration) {
		return nil
	}
	if o := originOf(ctx); o != nil && o.Own {
		return nil
	}
	return h.migrator.Migration().Confirmed(ctx)
}

// reader is like identity, for a read of keys or sessions. It also checks for a migration, which a node that has just
// started may learn of while it waits.
func (g *guard) reader(ctx context.Context, c Consistency) (*acl.Identity, error) {
	id, err := g.identity(ctx, c)
	if err == nil && g.migrator != nil {
		err = g.migrator.Migration().Confirmed(ctx)
	}
	return id, err
}

// migrating turns serve into the handler of a migrateproto route. serve returns the value to respond with.
func migrating(serve func(*handler, *importer.Gate, http.ResponseWriter, *http.Request) (any, error)) func(*handler, http.ResponseWriter, *http.Request, *params) error {
	return func(h *handler, w http.ResponseWriter, r *http.Request, p *params) error {
		g, err := h.migrationGate(r)
		if err != nil {
			return err
		}
		v, err := serve(h, g, w, r)
		if err != nil {
			return err
		}
		return writeJSON(w, v, p.pretty)
	}
}

func (h *handler) migrationGate(r *http.Request) (*importer.Gate, error) {
	switch {
	case h.migrator == nil:
		return nil, &statusError{http.StatusNotImplemented, "this node does not support migrations"}
	case h.setup != nil && h.setup.SetupPending(): // ACLs are not enabled yet
		return nil, contract.ErrSetupPending
	}
	// As for a snapshot: a node that has just started may learn only now that ACLs are enabled.
	id, err := h.data.identity(r.Context(), Consistent)
	if err != nil {
		return nil, err
	}
	return h.migrator.Migration(), id.Check(acl.ACL, "", acl.Write)
}

func readMigration(w http.ResponseWriter, r *http.Request, v any) error {
	body, err := readBody(w, r, migrateproto.MaxBody)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(body, v); err != nil {
		return badRequest("Request decode failed: %v", err)
	}
	return nil
}

func (h *handler) migrationState(g *importer.Gate, w http.ResponseWriter, r *http.Request) (any, error) {
	if r.Method == http.MethodPut {
		var b migrateproto.Begin
		if err := readMigration(w, r, &b); err != nil {
			return nil, err
		}
		auditDetail(r.Context(), "source", b.Source)
		return g.Begin(r.Context(), b)
	}
	s, err := g.State(r.Context())
	switch on, allows := h.access.On(); {
	case !on:
		s.ACL = migrateproto.ACLOff
	case allows:
		s.ACL = migrateproto.ACLAllow
	default:
		s.ACL = migrateproto.ACLDeny
	}
	return s, err
}

func (*handler) migrationTables(g *importer.Gate, _ http.ResponseWriter, r *http.Request) (any, error) {
	return g.Tables(r.Context())
}

func (*handler) migrationChecksum(g *importer.Gate, _ http.ResponseWriter, r *http.Request) (any, error) {
	return g.Checksum(r.Context())
}

func (*handler) migrationCheck(g *importer.Gate, w http.ResponseWriter, r *http.Request) (any, error) {
	var objects []migrateproto.Object
	if err := readMigration(w, r, &objects); err != nil {
		return nil, err
	}
	return g.Check(r.Context(), objects)
}

func (*handler) migrationChanges(g *importer.Gate, w http.ResponseWriter, r *http.Request) (any, error) {
	var c migrateproto.Changes
	if err := readMigration(w, r, &c); err != nil {
		return nil, err
	}
	return true, g.Apply(r.Context(), &c)
}

func (*handler) migrationComplete(g *importer.Gate, w http.ResponseWriter, r *http.Request) (any, error) {
	var c migrateproto.Complete
	if err := readMigration(w, r, &c); err != nil {
		return nil, err
	}
	return true, g.Complete(r.Context(), c)
}

// migrationKeys streams all keys as a JSON array.
func (h *handler) migrationKeys(w http.ResponseWriter, r *http.Request, _ *params) error {
	g, err := h.migrationGate(r)
	if err != nil {
		return err
	}
	w.Header()["Content-Type"] = jsonType
	out := bufio.NewWriterSize(&deadlineWriter{w, http.NewResponseController(w)}, archiveStep)
	enc, separator := json.NewEncoder(out), "["
	err = g.Keys(r.Context(), func(k *migrateproto.Key) error {
		_, _ = out.WriteString(separator) // the error is sticky
		separator = ","
		return enc.Encode(k)
	})
	switch {
	case separator == "[" && err != nil:
		return err
	case separator == "[":
		return writeJSON(w, []migrateproto.Key{}, false)
	case err != nil, out.WriteByte(']') != nil, out.Flush() != nil:
		panic(http.ErrAbortHandler) // the client must see that the list is incomplete
	}
	return nil
}
