// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/backupcrypt"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/freeform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// CheckSnapshot validates a value of restore_from. It verifies a file completely. For a backup destination it checks only
// the syntax, because the credentials may exist only on the servers.
func CheckSnapshot(want spec.Cluster) *problem.Error {
	from := want.RestoreFrom
	p := problem.Error{Field: "restore_from", What: "The snapshot cannot be restored"}
	if options.IsRestoreSource(from) {
		_, refused := options.ParseRestoreSource(from)
		if refused == nil {
			return nil
		}
		p.Why, p.Next = "invalid backup destination: "+refused.Why, refused.Next+" This step changed nothing."
		return &p
	}
	f, err := os.Open(from)
	if err == nil {
		defer func() { _ = f.Close() }() // it was only read
		var plain io.Reader
		if plain, err = backupcrypt.Decrypt(f, want.RestoreIdentity); err == nil {
			_, err = api.CheckSnapshot(plain)
		}
	}
	if err == nil {
		return nil
	}
	if needsIdentity(err) {
		p.Why, p.Next = from+": "+err.Error(), setIdentity+" This step changed nothing."
		return &p
	}
	p.Why, p.Next = err.Error(), "Specify a file that `holdfast snapshot save` wrote, or a backup destination. This step changed nothing."
	if errors.Is(err, api.ErrNoSnapshot) || errors.Is(err, backupcrypt.ErrDamaged) {
		p.Why = from + ": " + p.Why
	}
	return &p
}

const setIdentity = "Set restore_identity to the age identity of one of its recipients."

func needsIdentity(err error) bool {
	return errors.Is(err, backupcrypt.ErrNoIdentity) || errors.Is(err, backupcrypt.ErrWrongIdentity)
}

// restore restores restore_from into a new cluster, and never replaces keys. The servers record whether a restore is due, so
// it does not depend on Terraform's state.
func (w *Apply) restore(ctx context.Context) error {
	if w.Want.RestoreFrom == "" {
		return nil
	}
	closed, _, err := w.closedServers(ctx)
	switch {
	case err != nil:
		return err
	case len(closed) > 0:
		w.Step("%s", plan.Restores(w.Want))
		if err := w.resend(ctx, func() error { return w.restoreOnce(ctx, closed) }); err != nil {
			next := "The cluster accepts no clients until it succeeds. Fix the cause and apply again, or " + w.withoutData() + "."
			if needsIdentity(err) {
				next = setIdentity + " " + next
			}
			return &problem.Error{Field: "restore_from", What: "The restore failed", Why: fmt.Sprintf("%s: %v", freeform.URL(w.Want.RestoreFrom), err), Err: err, Next: next}
		}
	case w.Restore:
		return w.restoreOpen(ctx)
	}
	return nil
}

// restoreOpen is the variant of restore for a cluster that already accepts clients. That is the case if an interrupted apply
// has completed the setup, if the cluster existed before, or if its version does not support the setup phase.
func (w *Apply) restoreOpen(ctx context.Context) error {
	if setup, err := observe.Agents(ctx, w.Platform, w.Want.Names()).Setup(ctx, w.Platform); err != nil || setup.Restored != nil {
		return err
	}
	if err := w.applySettings(ctx); err != nil { // ACLs must be enabled before the keys are readable
		return err
	}
	w.Step("%s", plan.Restores(w.Want))
	const manually = "run holdfast snapshot restore -other-cluster FILE on a server; holdfast snapshot fetch downloads a backup."
	return w.resend(ctx, func() error {
		nodes := observe.Agents(ctx, w.Platform, w.Want.Names())
		switch keys := nodes.Keys(); {
		case keys > 0:
			w.Notices = append(w.Notices, problem.Error{Field: "restore_from", What: "Nothing was restored: the cluster holds keys",
				Why:  fmt.Sprintf("it has %d keys, which clients wrote or an earlier apply restored from %s", keys, freeform.URL(w.Want.RestoreFrom)),
				Next: "Inspect them. To replace them, " + manually})
			return nil
		case options.IsRestoreSource(w.Want.RestoreFrom):
			return &problem.Error{Field: "restore_from", What: "The restore failed",
				Why:  "the cluster already accepts clients, or its version of holdfast cannot restore from a backup destination",
				Next: "Set restore_from to a file, or remove it and " + manually}
		}
		if err := w.restoreOnce(ctx, nodes); err != nil {
			return fmt.Errorf("restore %s: %w", freeform.URL(w.Want.RestoreFrom), err)
		}
		return nil
	})
}

// resend repeats a restore for as long as its outcome is unknown.
func (w *Apply) resend(ctx context.Context, restore func() error) error {
	for {
		err := restore()
		if !errors.Is(err, api.ErrOutcomeUnknown) {
			return err
		}
		w.Step("retry the restore: %v", err)
		if !retry.Sleep(ctx, time.Second) {
			return err
		}
	}
}

func (w *Apply) restoreOnce(ctx context.Context, nodes observe.Nodes) error {
	c, err := nodes.Client(w.Platform)
	if err != nil {
		return err
	}
	defer c.Close()
	if options.IsRestoreSource(w.Want.RestoreFrom) {
		return w.restoreBackup(ctx, c)
	}
	f, err := os.Open(w.Want.RestoreFrom)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // it was only read
	plain, err := backupcrypt.DecryptFile(f, w.Want.RestoreIdentity)
	if err != nil {
		return err
	}
	return c.RestoreSnapshot(ctx, plain, plain.Size(), api.Restore{OtherCluster: true, OnlyEmpty: true, KeepACLs: w.Want.RestoreKeepACLs})
}

// restoreBackup makes a server restore the newest intact backup. The server gets the file keys that it asks for, and never
// the identity. An archive that the identity cannot decrypt is an error, not a reason to restore an older one.
func (w *Apply) restoreBackup(ctx context.Context, c *api.Client) error {
	req := api.BackupRestore{From: w.Want.RestoreFrom, KeepACLs: w.Want.RestoreKeepACLs, FileKeys: map[string][]byte{}}
	done, err := c.RestoreBackup(ctx, req)
	for err == nil && done.Encrypted != nil {
		name := done.Encrypted.Name
		if req.FileKeys[name] != nil {
			return fmt.Errorf("%s: the server did not accept the file key", name)
		}
		if req.FileKeys[name], err = w.Want.RestoreIdentity.FileKey(done.Encrypted.Header); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		done, err = c.RestoreBackup(ctx, req)
	}
	if err != nil {
		return err
	}
	restored := fmt.Sprintf("%s, saved at %s", done.Archive.Name, done.Archive.At.UTC().Format(time.RFC3339))
	w.Step("restored %s", restored)
	for _, s := range done.Skipped {
		w.Notices = append(w.Notices, problem.Error{Field: "restore_from", What: "A damaged backup was skipped", Why: s.Name + ": " + s.Error,
			Next: "The cluster has the data of " + restored + ". Later writes are lost."})
	}
	return nil
}
