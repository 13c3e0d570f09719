// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operatorhttp

import (
	"bufio"
	"context"
	"encoding/json"
	"net/http"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/importer"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// Migrating turns serve into the handler of a migrateproto route. serve returns the value to respond with.
func (e *Endpoints) Migrating(serve func(*importer.Migration, http.ResponseWriter, *http.Request) (any, error)) request.Handler {
	return func(w http.ResponseWriter, r *http.Request, p *request.Params) error {
		mig, err := e.guard.Migration(r)
		if err != nil {
			return err
		}
		v, err := serve(mig, w, r)
		if err != nil {
			return err
		}
		return request.WriteJSON(w, v, p.Pretty)
	}
}

func readMigration(w http.ResponseWriter, r *http.Request, v any) error {
	body, err := request.ReadBody(w, r, migrateproto.MaxBody)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(body, v); err != nil {
		return request.BadRequest("Request decode failed: %v", err)
	}
	return nil
}

func (e *Endpoints) MigrationState(mig *importer.Migration, w http.ResponseWriter, r *http.Request) (any, error) {
	if r.Method == http.MethodPut {
		var b migrateproto.Begin
		if err := readMigration(w, r, &b); err != nil {
			return nil, err
		}
		authz.AuditDetail(r.Context(), "source", b.Source)
		return mig.Begin(r.Context(), b)
	}
	s, err := mig.State(r.Context())
	switch on, allows := e.guard.Access.On(); {
	case !on:
		s.ACL = migrateproto.ACLOff
	case allows:
		s.ACL = migrateproto.ACLAllow
	default:
		s.ACL = migrateproto.ACLDeny
	}
	return s, err
}

// MigrationTables responds with everything but the keys.
func (e *Endpoints) MigrationTables(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	mig, err := e.guard.Migration(r)
	if err != nil {
		return err
	}
	tables, err := mig.Tables(r.Context())
	if err != nil {
		return err
	}
	return request.WriteComputed(w, r, p, tables.Encode)
}

func (*Endpoints) MigrationChecksum(mig *importer.Migration, _ http.ResponseWriter, r *http.Request) (any, error) {
	return mig.Checksum(r.Context())
}

func (*Endpoints) MigrationCheck(mig *importer.Migration, w http.ResponseWriter, r *http.Request) (any, error) {
	var objects []migrateproto.Object
	if err := readMigration(w, r, &objects); err != nil {
		return nil, err
	}
	return mig.Check(r.Context(), objects)
}

func (*Endpoints) MigrationChanges(mig *importer.Migration, w http.ResponseWriter, r *http.Request) (any, error) {
	var c migrateproto.Changes
	if err := readMigration(w, r, &c); err != nil {
		return nil, err
	}
	return true, mig.Apply(r.Context(), &c)
}

func (*Endpoints) MigrationComplete(mig *importer.Migration, w http.ResponseWriter, r *http.Request) (any, error) {
	var c migrateproto.Complete
	if err := readMigration(w, r, &c); err != nil {
		return nil, err
	}
	return true, mig.Complete(r.Context(), c)
}

// MigrationMove reads or changes the phase of a move.
func (e *Endpoints) MigrationMove(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	mig, err := e.guard.Move(r)
	if err != nil {
		return err
	}
	if r.Method == http.MethodGet {
		return e.readMove(w, r, p, mig)
	}
	var step migrateproto.Step
	if err := readMigration(w, r, &step); err != nil {
		return err
	}
	authz.AuditDetail(r.Context(), "phase", string(step.To))
	move, err := mig.Step(r.Context(), step)
	if err != nil {
		return err
	}
	return request.WriteJSON(w, move, p.Pretty)
}

// readMove responds with this server's move. With ?index, it first waits for a higher revision.
func (e *Endpoints) readMove(w http.ResponseWriter, r *http.Request, p *request.Params, mig *importer.Migration) error {
	if p.Index == "" {
		return request.WriteJSON(w, mig.Move(), p.Pretty)
	}
	after, err := strconv.ParseUint(p.Index, 10, 64)
	if err != nil {
		return request.BadRequest("Invalid index")
	}
	ctx, cancel := context.WithTimeout(r.Context(), migrateproto.MoveWait)
	defer cancel()
	return request.WriteJSON(w, mig.AwaitMove(ctx, after, e.node.Stopping), p.Pretty)
}

// MigrationKeys streams all keys as a JSON array.
func (e *Endpoints) MigrationKeys(w http.ResponseWriter, r *http.Request, _ *request.Params) error {
	mig, err := e.guard.Migration(r)
	if err != nil {
		return err
	}
	w.Header()["Content-Type"] = request.JSONType
	out := bufio.NewWriterSize(&deadlineWriter{w, http.NewResponseController(w)}, archiveStep)
	enc, separator := json.NewEncoder(out), "["
	err = mig.Keys(r.Context(), func(k *migrateproto.Key) error {
		_, _ = out.WriteString(separator) // the error is sticky
		separator = ","
		return enc.Encode(k)
	})
	switch {
	case separator == "[" && err != nil:
		return err
	case separator == "[":
		return request.WriteJSON(w, []migrateproto.Key{}, false)
	case err != nil, out.WriteByte(']') != nil, out.Flush() != nil:
		panic(http.ErrAbortHandler) // the client must see that the list is incomplete
	}
	return nil
}
