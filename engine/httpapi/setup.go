// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/trait"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// SetupGate is a Backend whose cluster may be closed to clients until its restore and ACL setup are complete.
type SetupGate interface {
	// SetupPending reports whether the node is closed to clients. It does not block.
	SetupPending() bool
	// IsOwner reports whether a secret is the node's owner token.
	IsOwner(secret string) bool
	// Setup returns the state of the setup as the leader has it.
	Setup(ctx context.Context) (api.Setup, error)
	// RestoreBackup and CompleteSetup return ErrRefused unless the setup is pending.
	RestoreBackup(ctx context.Context, r api.BackupRestore) (api.BackupRestored, error)
	CompleteSetup(ctx context.Context, settings map[string]*string) (kv.Result, error)
}

const (
	setupPath        = "/v1/operator/setup"
	setupRestorePath = setupPath + "/restore"
)

var (
	errNoSetup   = &statusError{http.StatusNotImplemented, "this node does not support a setup"}
	errOwnerOnly = fmt.Errorf("%w: the node's owner token is required while the cluster's setup is pending", acl.ErrDenied)

	errBootstrapRestricted = fmt.Errorf("%w: ACL bootstrap requires a server's owner token, because %s is true: "+
		"run holdfast acl bootstrap as root on a server, or add a holdfast_acl_token with the policy global-management", acl.ErrDenied, kv.SettingRestrictBootstrap)
)

// admitDuringSetup refuses everything but status and administration while the setup is pending. ACLs are not enabled yet,
// so changes require the owner token. Not even the owner may write data: the restore would find keys, and replace none.
func (h *handler) admitDuringSetup(r *http.Request, traits trait.Set) error {
	switch read := r.Method == http.MethodGet; {
	case read && traits.Has(trait.SetupReads):
		return nil
	case !read && traits.Has(trait.SetupWrites):
		if h.setup.IsOwner(secretOf(r)) {
			return nil
		}
		return errOwnerOnly
	}
	return contract.ErrSetupPending
}

// guardedBootstrap is aclBootstrap for the clients that the cluster's settings allow to create the first management token.
func (h *handler) guardedBootstrap(w http.ResponseWriter, r *http.Request, p *params) error {
	if on, _ := h.access.On(); !on { // first, because the settings that enable ACLs may also restrict the bootstrap
		return errACLsOff
	}
	if h.setup != nil && !h.setup.IsOwner(secretOf(r)) {
		s, err := h.setup.Setup(r.Context())
		if err != nil {
			return err
		}
		if s.ACLBootstrapRestricted {
			return errBootstrapRestricted
		}
	}
	return h.aclBootstrap(w, r, p)
}

// serveSetup serves /v1/operator/setup.
func (h *handler) serveSetup(w http.ResponseWriter, r *http.Request, p *params) error {
	if r.Method != http.MethodGet {
		if err := h.check(r.Context(), acl.ACL, "", acl.Write); err != nil {
			return err
		}
	}
	if h.setup == nil {
		return errNoSetup
	}
	if r.Method == http.MethodGet {
		s, err := h.setup.Setup(r.Context())
		if err != nil {
			return err
		}
		return writeJSON(w, s, p.pretty)
	}
	var change api.SettingsChange
	if err := readJSON(w, r, &change); err != nil {
		return err
	}
	auditSettings(r.Context(), change.Settings)
	res, err := h.setup.CompleteSetup(r.Context(), change.Settings)
	if err == nil {
		err = resultError(res)
	}
	if err != nil {
		return err
	}
	return writeJSON(w, true, p.pretty)
}

// restoreBackup serves /v1/operator/setup/restore.
func (h *handler) restoreBackup(w http.ResponseWriter, r *http.Request, p *params) error {
	if h.setup == nil {
		return errNoSetup
	}
	var req api.BackupRestore
	if err := readJSON(w, r, &req); err != nil {
		return err
	}
	select {
	case h.restoring <- struct{}{}: // a canceled restore may still be cleaning up
		defer func() { <-h.restoring }()
	case <-r.Context().Done():
		return r.Context().Err()
	}
	rc := http.NewResponseController(w)
	_ = rc.SetReadDeadline(time.Time{}) // the client decides how long a restore may take
	_ = rc.SetWriteDeadline(time.Time{})
	done, err := h.setup.RestoreBackup(r.Context(), req)
	_ = rc.SetWriteDeadline(time.Now().Add(archiveTime))
	if err != nil {
		return err
	}
	auditDetail(r.Context(), "source", req.From) // it is valid, so it has no credentials
	auditDetail(r.Context(), "archive", done.Archive.Name)
	if done.Encrypted != nil {
		auditFailure(r.Context(), errors.New("the file key of "+done.Encrypted.Name+" was requested"))
	}
	return writeJSON(w, done, p.pretty)
}
