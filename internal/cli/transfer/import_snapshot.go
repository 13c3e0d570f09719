// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/consuldata"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/migrate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// tableImport imports a snapshot as a migration.
type tableImport struct {
	source   migrate.Source
	target   migrate.Target
	from, to migrate.Info
	done     func()
}

// connectTables prepares the import of a snapshot's tables. It returns nil, with a warning, if only keys can be imported.
func (o *importFile) connectTables(ctx context.Context, file io.ReadSeeker, contents *consuldata.Snapshot) (*tableImport, error) {
	if o.keysOnly {
		return nil, nil // only keys are imported
	}
	t := &tableImport{source: migrate.FromSnapshot(file, contents)}
	var err error
	if t.from, err = t.source.Describe(ctx); err != nil {
		return nil, err
	}
	why := "-partition or -datacenter is set"
	if (o.Partition == "" || o.Partition == "default") && o.flags.Lookup("datacenter").Value.String() == "" {
		switch t.target, t.to, t.done, err = connectHoldfast(ctx, &o.Target); {
		case errors.Is(err, api.ErrPermissionDenied):
			why = "the token lacks acl:write"
		case errors.Is(err, migrate.ErrNotHoldfast):
			why = "the cluster is not Holdfast"
		case err != nil:
			return nil, err
		case t.to.Level >= formatlevel.Floor:
			return t, nil
		default:
			t.done()
			why = "the cluster needs `holdfast operator level -raise`"
		}
	}
	if n := len(contents.Objects); n > 0 {
		fmt.Fprintf(o.Env.Stderr, "Warning: only keys are imported, and not the snapshot's %d ACL objects, catalog entries and queries: %s.\n", n, why)
	}
	return nil, nil
}

// checkKeysProtected refuses to import only the keys of a snapshot with ACLs into a cluster that serves keys without a token.
func (o *importFile) checkKeysProtected(ctx context.Context, in *importSource) error {
	if !in.isSnapshot || o.allowWiderAccess {
		return nil
	}
	from, err := migrate.FromSnapshot(in.file, in.contents).Describe(ctx)
	if err != nil || from.ACL == migrateproto.ACLOff {
		return err
	}
	cfg, err := o.Config()
	if err != nil {
		return err
	}
	cfg.Addresses, cfg.Datacenter = o.Addrs(), o.flags.Lookup("datacenter").Value.String()
	ctx, cancel := context.WithTimeout(ctx, command.CallTimeout)
	defer cancel()
	return migrate.CheckKeysProtected(ctx, cfg, o.Partition)
}

// closes reports whether the cluster can be closed to clients during the import, because it has no keys, services, queries or sessions.
func (t *tableImport) closes(ctx context.Context) (bool, error) {
	if t.to.Pending != nil {
		return true, nil
	}
	sum, err := t.target.Checksum(ctx)
	if err != nil || sum.Keys > 0 {
		return false, err
	}
	tables, err := t.target.Tables(ctx)
	inUse := slices.ContainsFunc(tables.Objects, func(o migrateproto.Object) bool { return !o.Kind.IsACL() }) || len(migrate.NotCopied(&tables)) > 0
	return !inUse, err
}

// run imports the tables and, unless online is set, the keys.
func (t *tableImport) run(ctx context.Context, o *importFile, online bool) (*migrate.Report, error) {
	if o.secrets == "" && !o.dryRun && !o.json {
		o.secrets = askSecrets(ctx, o.Env, &t.from, &t.to, choiceTimeout)
	}
	report, err := migrate.Run(ctx, t.source, t.from, t.target, t.to, migrate.Options{
		DryRun: o.dryRun, Overwrite: o.force, Merge: true, SkipUnsupported: o.skipUnsupported, AllowWiderAccess: o.allowWiderAccess, Secrets: o.secrets,
		Online: online, Progress: printableProgress(o.Env),
	})
	if e, ok := errors.AsType[*problem.Cause](err); ok && errors.Is(err, migrate.ErrConflict) && !o.force {
		e.Next = "Use -force to replace it with the snapshot's."
	}
	if err != nil && report != nil {
		printRemarks(o.Env.Stderr, report, report.Complete)
	}
	return report, err
}

// keysOf returns how many keys a migration has imported.
func keysOf(r *migrate.Report) int {
	for _, c := range r.Counts {
		if c.Kind == migrateproto.KindKey {
			return c.Total
		}
	}
	return 0
}
