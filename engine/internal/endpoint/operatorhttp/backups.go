// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operatorhttp

import (
	"io"
	"net/http"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
)

// maxBackupRequest bounds the body of PUT /v1/snapshot/backups. A post-quantum recipient has 2 KB.
const maxBackupRequest = 256 << 10

// Backups serves /v1/snapshot/backups, which lists the backups, or takes one on PUT.
func (e *Endpoints) Backups(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	if r.Method == http.MethodPut {
		return e.takeBackup(w, r, p)
	}
	all, err := e.cfg.Backend.ListBackups(r.Context())
	if err != nil {
		return err
	}
	return request.WriteJSON(w, all, p.Pretty)
}

func (e *Endpoints) takeBackup(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	body, err := request.ReadBody(w, r, maxBackupRequest)
	if err != nil {
		return err
	}
	var req api.BackupRequest
	if len(body) > 0 {
		if err := request.DecodeStrictly(body, &req); err != nil { // a misspelled field must not disable encryption
			return request.BadRequest(`cannot parse the request body: %v: send none, or {"destination": URL, "recipients": [KEY]}`, err)
		}
	}
	select {
	case e.archives <- struct{}{}:
		defer func() { <-e.archives }()
	default:
		return errTooManyArchives
	}
	rc := http.NewResponseController(w)
	_ = rc.SetReadDeadline(time.Time{}) // the backup fails if the destination stops making progress
	_ = rc.SetWriteDeadline(time.Time{})
	taken, err := e.cfg.Backend.TakeBackup(r.Context(), req, e.guard.Setup.IsOwner(request.SecretOf(r)))
	_ = rc.SetWriteDeadline(time.Now().Add(archiveTime))
	if err != nil {
		return err
	}
	if req.Destination != "" {
		authz.AuditDetail(r.Context(), "destination", req.Destination) // it is valid, so it has no credentials
	}
	authz.AuditDetail(r.Context(), "archive", taken.Name)
	return request.WriteJSON(w, taken, p.Pretty)
}

// Backup serves /v1/snapshot/backups/<name>.
func (e *Endpoints) Backup(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	select {
	case e.archives <- struct{}{}:
		defer func() { <-e.archives }()
	default:
		return errTooManyArchives
	}
	responding := false
	err := e.cfg.Backend.ReadBackup(r.Context(), p.Rest, func(stored io.Reader) error {
		responding = true
		w.Header().Set("Content-Type", "application/octet-stream")
		_, err := io.Copy(&deadlineWriter{w, http.NewResponseController(w)}, stored)
		return err
	})
	if err != nil && responding {
		e.node.Log.Info("a backup's response was truncated", "client", r.RemoteAddr, "error", err)
		panic(http.ErrAbortHandler) // the client must notice that the archive is incomplete
	}
	return err
}
