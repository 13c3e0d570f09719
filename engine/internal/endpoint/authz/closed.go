// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authz

import (
	"context"
	"fmt"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/trait"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/importer"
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

var errOwnerOnly = fmt.Errorf("%w: the node's owner token is required while the cluster's setup is pending", acl.ErrDenied)

// AdmitDuringSetup refuses everything but status and administration while the setup is pending. ACLs are not enabled yet,
// so changes require the owner token. Not even the owner may write data: the restore would find keys, and replace none.
func (g *Guard) AdmitDuringSetup(r *http.Request, traits trait.Set) error {
	switch read := r.Method == http.MethodGet; {
	case read && traits.Has(trait.SetupReads):
		return nil
	case !read && traits.Has(trait.SetupWrites):
		if g.Setup.IsOwner(request.SecretOf(r)) {
			return nil
		}
		return errOwnerOnly
	}
	return contract.ErrSetupPending
}

// migrator is a Backend that holdfast migrate can copy into and out of.
type migrator interface{ Migration() *importer.Gate }

// AdmitDuringMigration refuses requests for replicated data while a migration is in progress.
func (g *Guard) AdmitDuringMigration(ctx context.Context, traits trait.Set) error {
	if g.migrator == nil || g.migrator.Migration().Err() == nil || traits.Has(trait.DuringMigration) {
		return nil
	}
	if o := request.OriginOf(ctx); o != nil && o.Own {
		return nil
	}
	return g.migrator.Migration().Confirmed(ctx)
}

// Migration returns the cluster's side of a migration, which requires ACL write permission.
func (g *Guard) Migration(r *http.Request) (*importer.Gate, error) {
	switch {
	case g.migrator == nil:
		return nil, request.Error(http.StatusNotImplemented, "this node does not support migrations")
	case g.Setup != nil && g.Setup.SetupPending(): // ACLs are not enabled yet
		return nil, contract.ErrSetupPending
	}
	// As for a snapshot: a node that has just started may learn only now that ACLs are enabled.
	id, err := g.SettledIdentity(r.Context(), contract.Consistent)
	if err != nil {
		return nil, err
	}
	return g.migrator.Migration(), id.Check(acl.ACL, "", acl.Write)
}
