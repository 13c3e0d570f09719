// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// ErrSecrets means that Options.Secrets cannot be applied to the target.
var ErrSecrets = errors.New("the target cannot store secrets as requested")

// HashedEffects lists what does not work if the target stores only hashes.
const HashedEffects = "Consul's Terraform provider gets the text <hidden> from consul_acl_token_secret_id and deploys it as the secret, " +
	"the stored_token of consul_prepared_query differs in every plan, and tokens that are created in Holdfast cannot be migrated back"

// ReadableEffects lists what is exposed if the target stores secrets.
const ReadableEffects = "tokens that may write ACLs can read all secrets, and data disks, snapshots and backups contain them"

// storesSecrets reports whether the cluster stores secrets, and returns them to a migration.
func (i *Info) storesSecrets() bool {
	return i.Product != Holdfast || i.Secrets == settings.SecretsReadable
}

// NeedsSecretsChoice reports whether a migration may copy secrets into a cluster whose operator has not chosen how to
// store them.
func NeedsSecretsChoice(from, to *Info) bool {
	return from.ACL != migrateproto.ACLOff && from.storesSecrets() && to.Product == Holdfast && to.Secrets == ""
}

// checkSecrets returns an error if a choice would erase the target's secrets.
func checkSecrets(to *Info, choice string) error {
	if to.Product != Holdfast || choice != settings.SecretsHashed || !to.storesSecrets() {
		return nil
	}
	return &problem.Cause{What: refused, Why: "the target has readable secrets, which -secrets hashed would erase", Err: ErrSecrets,
		Next: fmt.Sprintf("Omit -secrets, or first run holdfast settings set %s %s.", settings.SecretStorage, settings.SecretsHashed)}
}

// setSecretStorage records the operator's choice in the target.
func (r *runner) setSecretStorage(ctx context.Context) error {
	if err := r.target.SetSecretStorage(ctx, r.to.Secrets); err != nil {
		return fmt.Errorf("setting %s in the target: %w", settings.SecretStorage, err)
	}
	r.progress("Set %s to %s in %s", settings.SecretStorage, r.to.Secrets, r.to.Name())
	return nil
}

// secretWarnings describes the consequences of how the target stores the secrets of the source's objects.
func (r *runner) secretWarnings(source objects) []string {
	known := slices.ContainsFunc(source, func(o migrateproto.Object) bool { return o.Secret != "" })
	unknown := slices.ContainsFunc(source, func(o migrateproto.Object) bool { return o.Secret == "" && o.SecretHash != "" })
	var all []string
	switch {
	case r.to.Product != Holdfast:
	case r.to.storesSecrets():
		all = append(all, fmt.Sprintf("Secrets stay readable, as in Consul: %s.", ReadableEffects))
		if unknown {
			all = append(all, "The source has only the hashes of some secrets, so those stay hidden in the target.")
		}
	case known && r.to.Secrets == "":
		all = append(all, fmt.Sprintf("-secrets is not set, so only the hashes of secrets are stored: %s. Choose -secrets readable to avoid that, or -secrets hashed to accept it.", HashedEffects))
	case known:
		all = append(all, fmt.Sprintf("Only the hashes of secrets are stored: %s.", HashedEffects))
	}
	return all
}

// dropSecrets keeps the secrets from being sent to a cluster that does not store them.
func (all objects) dropSecrets() {
	for i := range all {
		all[i].Secret = ""
	}
}
