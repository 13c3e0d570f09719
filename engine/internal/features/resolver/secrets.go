// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package resolver

import (
	"context"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/alignedtick"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// eraseInterval is the time between rounds, each of which erases all stored secrets if the setting requires it.
const eraseInterval = 10 * time.Second

// eraseSecrets erases stored secrets while settings.SecretStorage is explicitly "hashed", for one term. That includes
// those that a restore brings back. While the setting has no value, it only counts them.
func (a *Resolver) eraseSecrets(ctx context.Context, l feature.Leader) {
	var scanned [3]uint64 // the indexes of the settings and of both tables in the last complete round
	for {
		select {
		case <-alignedtick.Next(eraseInterval):
		case <-ctx.Done():
			return
		}
		state := a.state()
		indexes := [3]uint64{state.Settings().Index, state.Index(kv.Query{Kind: kv.QueryACL}), state.Index(kv.Query{Kind: kv.QueryPrepared})}
		if indexes == scanned || acl.SecretsReadable(state) || migrating(state) {
			continue
		}
		cmds := erasures(state)
		a.storedSecrets.Store(int64(len(cmds)))
		if len(cmds) > 0 && state.Settings().Set[settings.SecretStorage] == settings.SecretsHashed {
			if err := feature.ProposeAll(cmds, func(batch ...kv.Command) error { return l.Propose(ctx, batch...) }); err != nil {
				a.opts.Logger.Debug("could not erase the stored secrets; retrying", "secrets", len(cmds), "error", err)
				continue
			}
			a.opts.Logger.Named("audit").Info("stored secrets erased", "by", "the setting "+settings.SecretStorage, "secrets", len(cmds))
		}
		scanned = indexes
	}
}

func migrating(state kv.Catalog) bool {
	_, pending := state.Object(kv.ACL, migrateproto.Record)
	return pending
}

// rewrite returns the operations that store an object again, unless it has changed or a migration is in progress. A
// migration treats every object that changes meanwhile as its own copy, and deletes it if the source lacks it.
func rewrite(table kv.ObjectTable, o *kv.Object) []kv.TxnOp {
	return []kv.TxnOp{kv.ACL.DeleteIf(migrateproto.Record, 0), table.SetIf(o, o.ModifyIndex)}
}

// erasures returns a command for each token and query that stores a secret. It rewrites the object without the secret.
func erasures(state kv.Catalog) (cmds []kv.Command) {
	for _, objects := range []struct {
		table  kv.ObjectTable
		prefix string
	}{{kv.ACL, acl.TokenPrefix}, {kv.Queries, ""}} {
		for _, o := range state.Objects(objects.table, objects.prefix) {
			if acl.StoredSecret(&o) == "" {
				continue
			}
			o.JSON, _ = acl.WithSecret(o.JSON, "") // it was just decoded
			cmds = append(cmds, kv.Command{Op: kv.OpObjects, Value: kv.AppendTxn(nil, rewrite(objects.table, &o))})
		}
	}
	return cmds
}

// SecretsProblem reports that the data contains secrets, or returns nil. It is accurate on the leader only.
func (a *Resolver) SecretsProblem() *api.Problem {
	const exposure = "data disks, snapshots and backups contain them"
	switch value, stored := a.state().Settings().Set[settings.SecretStorage], a.storedSecrets.Load(); {
	case value == settings.SecretsReadable:
		return &api.Problem{
			What: settings.SecretStorage + " is " + value, Why: "tokens that may write ACLs can read the secrets of other tokens, and " + exposure,
			Next: fmt.Sprintf("Encrypt the backups. Once no tool needs the secrets, set it to %q to erase them", settings.SecretsHashed),
		}
	case value == "" && stored > 0:
		return &api.Problem{
			What: fmt.Sprintf("%d secrets are stored, although %s is not set", stored, settings.SecretStorage), Why: "no response has them, but " + exposure,
			Next: fmt.Sprintf("Set it to %q to use them, or to %q to erase them", settings.SecretsReadable, settings.SecretsHashed),
		}
	}
	return nil
}

// storeInitialSecret stores the secret of the initial management token, which may have been created before the cluster
// stored secrets.
func (a *Resolver) storeInitialSecret(ctx context.Context) error {
	state, secret := a.state(), a.opts.Config.InitialManagementToken
	if secret == "" || !acl.SecretsReadable(state) || migrating(state) {
		return nil
	}
	o, exists := state.Aliased(kv.ACL, acl.HashSecret(secret))
	if !exists || acl.StoredSecret(&o) != "" {
		return nil
	}
	var err error
	if o.JSON, err = acl.WithSecret(o.JSON, secret); err != nil {
		return err
	}
	cmd, err := kv.ChangeObjects(rewrite(kv.ACL, &o)...)
	if err == nil {
		_, err = a.replica.Apply(ctx, cmd) // it is refused if another server was first
	}
	return err
}
