// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operatorhttp

import (
	"errors"
	"net/http"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// Setup serves /v1/operator/setup.
func (e *Endpoints) Setup(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	if r.Method != http.MethodGet {
		if err := e.guard.Check(r.Context(), aclrules.ACL, "", aclrules.Write); err != nil {
			return err
		}
	}
	if r.Method == http.MethodGet {
		s, err := e.guard.Setup.Setup(r.Context())
		if err != nil {
			return err
		}
		return request.WriteJSON(w, s, p.Pretty)
	}
	var change api.SettingsChange
	if err := request.ReadJSON(w, r, &change); err != nil {
		return err
	}
	if err := e.guard.RefuseSecretNames(r.Context(), change.Settings, e.cfg.Backend.Settings().Settings); err != nil {
		return err
	}
	if err := authz.RefuseAuthorities(change.Settings); err != nil {
		return err
	}
	authz.AuditSettings(r.Context(), change.Settings)
	if err := request.ResultError(e.guard.Setup.CompleteSetup(r.Context(), change.Settings)); err != nil {
		return err
	}
	return request.WriteJSON(w, true, p.Pretty)
}

// RestoreBackup serves /v1/operator/setup/restore.
func (e *Endpoints) RestoreBackup(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	var req api.BackupRestore
	if err := request.ReadJSON(w, r, &req); err != nil {
		return err
	}
	select {
	case e.restoring <- struct{}{}: // a canceled restore may still be cleaning up
		defer func() { <-e.restoring }()
	case <-r.Context().Done():
		return r.Context().Err()
	}
	rc := http.NewResponseController(w)
	_ = rc.SetReadDeadline(time.Time{}) // the client decides how long a restore may take
	_ = rc.SetWriteDeadline(time.Time{})
	done, err := e.guard.Setup.RestoreBackup(r.Context(), req)
	_ = rc.SetWriteDeadline(time.Now().Add(archiveTime))
	if err != nil {
		return err
	}
	authz.AuditDetail(r.Context(), "source", req.From) // it is valid, so it has no credentials
	authz.AuditDetail(r.Context(), "archive", done.Archive.Name)
	if done.Encrypted != nil {
		authz.AuditFailure(r.Context(), errors.New("the file key of "+done.Encrypted.Name+" was requested"))
	}
	return request.WriteJSON(w, done, p.Pretty)
}
