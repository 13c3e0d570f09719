// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package snapshot

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/offline"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/archive"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

var snapshotRestoreCommand = command.Command{
	Synopsis: "Replace keys, sessions, catalog and ACLs from a file",
	Usage:    "[options] FILE",
	Help: `Replaces the cluster's keys, sessions, locks, catalog, prepared queries, and ACL tokens, policies
and roles with those in FILE. EVERYTHING WRITTEN SINCE THE FILE WAS SAVED IS LOST, so save the cluster
first. The command counts the keys that are newer than FILE, prints the effects on tokens and locks,
and prompts on a terminal. -dry-run prints the same, and succeeds only if a server has checked FILE
and would accept it.

Tokens that are not in FILE stop working, possibly including yours, unless you use -keep-acls. Deleted
tokens stay deleted, unless you use -revive-tokens. A restore never reopens ACL bootstrap. A lock that
its holder loses cannot be acquired until its lock delay has expired.

A new or another cluster first adopts the settings that protect the data in FILE, such as acl.enabled,
unless it has set them. The cluster keeps serving, and each partition changes atomically. Indexes only
rise. The file is verified before anything changes.
An encrypted file is decrypted here, in memory: the servers never receive the identity.

To get back only some keys and leave the other keys, use holdfast kv restore. Its option
  -from-snapshot FILE takes them from a snapshot.

  $ holdfast snapshot restore backup.snap
  $ holdfast snapshot restore -partition p2 backup.snap
  $ holdfast snapshot restore -other-cluster -keep-acls production.snap`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		var o snapshotRestore
		o.Define(env, flags)
		flags.StringVar(&o.Partition, "partition", "", "`name` of the partition to restore (default: all in FILE)")
		flags.BoolVar(&o.otherCluster, "other-cluster", false, "allow a snapshot of another cluster")
		flags.BoolVar(&o.onlyEmpty, "only-empty", false, "fail if the cluster contains keys")
		flags.BoolVar(&o.keepACLs, "keep-acls", false, "keep the cluster's ACL tokens, policies and roles, and ignore those in FILE")
		flags.BoolVar(&o.revive, "revive-tokens", false, "also restore the tokens in FILE that the cluster has deleted")
		flags.BoolVar(&o.dryRun, "dry-run", false, "check that FILE can be restored and print the effects on tokens and locks, without restoring")
		flags.BoolVar(&o.json, "json", false, "print JSON")
		o.identity.Define(flags)
		o.approval = command.NewApproval(env, flags, command.ProceedUnattended)
		return command.WithArg("FILE", o.run)
	},
}

type snapshotRestore struct {
	command.Target
	otherCluster, onlyEmpty, keepACLs, revive, dryRun, json bool
	identity                                                archive.IdentityFile
	approval                                                *command.Approval
}

func (o *snapshotRestore) run(ctx context.Context, file string) error {
	if o.revive && o.keepACLs {
		return command.Usage("-revive-tokens has no effect with -keep-acls: omit one of them")
	}
	c, _, done, err := o.Client(ctx)
	if err != nil {
		return err
	}
	defer done()
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()                                            // it was only read
	m, plain, err := checkSnapshot(ctx, f, o.identity, offline.ReadArchiveMeta) // the server verifies the keys before it replaces any
	if err != nil {
		return err
	}
	saved, err := offline.ReadArchiveTokens(io.NewSectionReader(plain, 0, plain.Size()))
	if err != nil {
		return err
	}
	facts := o.inspect(ctx, c, m, len(saved) > 0)
	effects := facts.describe()
	if m.Salvaged {
		effects = append(effects, "Warning: "+describeSalvage(m))
	}
	what := api.Restore{Partition: o.Partition, OtherCluster: o.otherCluster, OnlyEmpty: o.onlyEmpty, KeepACLs: o.keepACLs}
	losses := o.approval.Survey(ctx, func(ctx context.Context) ([]string, error) {
		var tokens []string
		var tokensErr error
		if facts.restoresTokens() { // first, because counting the keys can use up the time
			tokens, tokensErr = o.surveyTokens(ctx, c, saved)
		}
		keys, err := o.surveyLosses(ctx, c, m)
		return append(keys, tokens...), errors.Join(err, tokensErr)
	})
	if o.dryRun {
		for _, line := range losses {
			fmt.Fprintln(o.Env.Stderr, printable.Line(line))
		}
		err := c.CheckRestore(ctx, plain, plain.Size(), what)
		return cmp.Or(ctx.Err(), o.reportDryRun(effects, err))
	}
	fmt.Fprintln(o.Env.Stderr, strings.Join(effects, "\n"))
	if err := o.approval.Confirm(command.Question{Effects: losses, Text: "Restore this snapshot?"}); err != nil {
		return err
	}
	if o.revive && facts.replacesACLs {
		err := c.CheckRestore(ctx, plain, plain.Size(), what) // a refused restore must leave the tokens revoked
		if err == nil {
			err = forgetRevoked(ctx, c, saved)
		}
		if err != nil {
			return err
		}
	}
	err = c.RestoreSnapshot(ctx, plain, plain.Size(), what)
	if errors.Is(err, api.ErrOutcomeUnknown) {
		return fmt.Errorf("the connection to the node was lost, so the cluster may have either the old keys or those of %s: %w", file, err)
	}
	if err != nil {
		return err
	}
	if o.json {
		return command.PrintJSON(o.Env.Stdout, m)
	}
	fmt.Fprintln(o.Env.Stdout, "Restored snapshot")
	return nil
}

// refusesSnapshot reports whether a server has examined a snapshot and refused it.
func refusesSnapshot(err error) bool {
	e, ok := errors.AsType[*api.Error](err)
	return ok && slices.Contains([]int{http.StatusBadRequest, http.StatusNotFound, http.StatusConflict, http.StatusInsufficientStorage}, e.Status)
}

// reportDryRun prints the effects, and returns why the snapshot was refused or not checked.
func (o *snapshotRestore) reportDryRun(effects []string, refusal error) error {
	if refusal != nil && !refusesSnapshot(refusal) {
		refusal = fmt.Errorf("no server has checked the snapshot: %w", refusal)
	}
	if o.json {
		return errors.Join(refusal, command.PrintJSON(o.Env.Stdout, struct{ Effects []string }{effects}))
	}
	fmt.Fprintln(o.Env.Stdout, strings.Join(effects, "\n"))
	return refusal
}

// restoreEffects holds the facts that determine how a restore affects tokens and locks.
type restoreEffects struct {
	replacesACLs    bool
	snapshotHasACLs bool
	aclEnabled      string // the cluster's setting; empty if it cannot be read
	defaultPolicy   string // likewise
	otherCluster    bool   // the snapshot may be that of a cluster with other settings
	// adopted are the settings that the cluster lacks. assumed means that the snapshot has none, so they follow from its tokens.
	adopted map[string]string
	assumed bool
}

// restoresTokens reports whether tokens of the snapshot may grant access after the restore.
func (e restoreEffects) restoresTokens() bool {
	return e.replacesACLs && e.snapshotHasACLs && e.aclEnabled != "false"
}

// inspect gathers the facts for restoreEffects. It tolerates failed queries, because they need operator:read and a
// restore does not.
func (o *snapshotRestore) inspect(ctx context.Context, c *api.Client, m *offline.ArchiveMeta, hasTokens bool) restoreEffects {
	e := restoreEffects{otherCluster: o.otherCluster}
	if s, err := c.Settings(ctx); err == nil {
		e.aclEnabled = s.Settings[settings.ACL]
		e.defaultPolicy = s.Settings[settings.ACLDefault]
		source := m.Settings
		if source == nil && hasTokens && (o.otherCluster || e.aclEnabled == "false") {
			source, e.assumed = settings.DefaultDeny(), true
		}
		e.adopted = settings.Inherited(source, explicitSettings(s), !o.onlyEmpty)
	}
	for _, p := range m.Partitions {
		e.snapshotHasACLs = e.snapshotHasACLs || p.ACLRows > 0
		if o.Partition != "" && o.Partition != p.Name {
			continue
		}
		if p.Name == node.PartitionName(0) {
			e.replacesACLs = !o.keepACLs
		}
	}
	return e
}

func explicitSettings(s api.Settings) map[string]string {
	explicit := make(map[string]string, len(s.Set))
	for _, name := range s.Set {
		explicit[name] = s.Settings[name]
	}
	return explicit
}

// maxListedSettings limits the adopted settings that a restore names, because revocations can be thousands.
const maxListedSettings = 8

func (e restoreEffects) describeSettings() []string {
	if len(e.adopted) == 0 {
		return nil
	}
	var list []string
	for _, name := range slices.Sorted(maps.Keys(e.adopted)) {
		list = append(list, printable.Line(name+" = "+e.adopted[name]))
	}
	if more := len(list) - maxListedSettings; more > 0 {
		list = append(list[:maxListedSettings], fmt.Sprintf("and %d more", more))
	}
	text := "Settings: unless the cluster has saved the snapshot itself, it adopts "
	if e.assumed {
		text = "Settings: the snapshot has tokens, but does not record its default policy, so the cluster assumes "
	}
	return []string{text + strings.Join(list, ", ") + ". To keep another value, set it first with `holdfast settings set`."}
}

func (e restoreEffects) describe() []string {
	acls := "ACLs: the cluster keeps its tokens, policies and roles."
	switch {
	case e.replacesACLs && e.snapshotHasACLs:
		acls = "ACLs: the snapshot's tokens, policies and roles replace the cluster's."
	case e.replacesACLs:
		acls = "ACLs: the snapshot has no tokens, policies or roles. Any that the cluster has are deleted."
	}
	lines := []string{acls, "Locks: the snapshot's sessions and locks replace the cluster's. A lock that its holder loses is subject to its lock delay."}
	lines = append(lines, e.describeSettings()...)
	e.aclEnabled = cmp.Or(e.adopted[settings.ACL], e.aclEnabled)
	e.defaultPolicy = cmp.Or(e.adopted[settings.ACLDefault], e.defaultPolicy)
	if e.replacesACLs && e.aclEnabled != "false" {
		lines = append(lines, "Warning: without -keep-acls, your token stops working unless it is in the snapshot. To regain access, see `holdfast acl bootstrap -help`.")
	}
	if e.adopted[settings.ACL] == "true" {
		lines = append(lines, "If the cluster has no host agents and ends up without a management token, run `holdfast acl bootstrap` immediately, because any client could.")
	}
	switch {
	case e.snapshotHasACLs && e.aclEnabled == "false":
		lines = append(lines, "Warning: the snapshot has ACL data, but ACLs are disabled in this cluster: every client can read and write the restored keys. See `holdfast acl enable -help`.")
	case e.snapshotHasACLs && e.aclEnabled == "":
		lines = append(lines, "Warning: the cluster's ACL settings could not be read.")
	case e.snapshotHasACLs && e.otherCluster && e.defaultPolicy == "allow":
		lines = append(lines, "Warning: the snapshot has ACL data, but this cluster's default policy is allow: clients without a token can read and write the restored keys. See `holdfast acl enable -help`.")
	}
	return lines
}
