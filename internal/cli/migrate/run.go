// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// Options configure a migration.
type Options struct {
	DryRun bool
	// Overwrite permits changes of what the target held before, and Prune the deletion of what the source lacks. Either permits a
	// target that is not empty.
	Overwrite, Prune bool
	// PruneUncopied makes Prune also delete data that the source could store, even though the source has no record of
	// having received that data from the target.
	PruneUncopied bool
	// AllowWiderAccess permits a target that grants more than the source.
	AllowWiderAccess bool
	// Merge permits a target that is not empty, as long as nothing in it changes.
	Merge bool
	// SkipUnsupported permits a migration that leaves keys or objects behind.
	SkipUnsupported bool
	// AllowUnfenced permits a cutover from a Consul cluster that accepts writes, and AllowHeldLocks one while the source has locks.
	AllowUnfenced, AllowHeldLocks bool
	// Secrets is the operator's choice for the setting acl.secret_storage of a Holdfast target. If it is empty, the setting
	// stays as it is.
	Secrets string
	// Online copies only objects, into a target that may be in use and stays open.
	Online bool
	// Follow, if set, is called once after the first copy. Changes are copied until the channel that it returns is closed.
	Follow func() <-chan struct{}
	// Quiet is how long the source must not change before the migration completes, and the least time between two passes.
	Quiet time.Duration
	// Progress receives a line for each step. It may be nil.
	Progress func(format string, args ...any)
}

const (
	// cutoverAttempts is how often the final comparison is tried while the source changes.
	cutoverAttempts = 10
	// maxFailures is how many consecutive transient errors end a migration, with retryDelay between them.
	maxFailures = 60
	retryDelay  = time.Second
)

// runner is one migration. One goroutine uses it.
type runner struct {
	Options
	source   Source
	target   Target
	from, to Info
	pending  *migrateproto.Pending       // nil unless the target is closed
	moving   bool                        // the caller of a Copy also copies the sessions
	guard    func(context.Context) error // as in NewCopy, or nil
	newer    *newerKeys                  // nil except on the way back of a move
	tables   migrateproto.Tables         // of the source, as last read
	remarks  []string                    // warnings that no pass repeats

	keys       map[string]keyState // of the target
	unstorable map[string]string   // the keys of the target that Holdfast cannot store, with the reasons; they are not in keys
	keyIndex   uint64              // the source's KeyIndex that keys reflects, or 0
	passes     uint64
	lastKeys   *keyPass
	copied     map[migrateproto.Ref]bool
	written    map[migrateproto.Ref]bool // the part of copied that this process has sent
	tokens     map[migrateproto.Ref]bool // see rememberTokens
	history    history
	receipt    *migrateproto.Receipt // of the last comparison that found nothing to copy
	occupied   bool                  // the target has data of its own

	started, completing bool
	failures            int
	cutover             <-chan struct{}
	writes              findings
	report              *Report
}

// Run migrates. from and to are the descriptions of source and target. The report is nil if the clusters were not compared; it may
// accompany an error.
func Run(ctx context.Context, source Source, from Info, target Target, to Info, o Options) (*Report, error) {
	r := newRunner(source, &from, target, &to, &o)
	err := r.prepare(ctx)
	if err == nil && !o.DryRun && o.Follow == nil { // before the target is closed
		err = cmp.Or(r.lockRefusal(), r.fenceRefusal(ctx))
	}
	if err == nil && !o.DryRun {
		err = r.prepareTarget(ctx, to.Secrets)
	}
	if err == nil && !o.DryRun {
		err = r.reopenConsul(ctx)
	}
	if err == nil && !o.DryRun {
		err = r.persist(ctx)
	}
	if err == nil {
		r.copyAutopilot(ctx)
	}
	if r.report.Counts == nil {
		return nil, r.explain(err)
	}
	notCopied, onlyInTarget := r.report.Differences()
	r.report.Started, r.report.Equal = r.started, r.report.Complete && notCopied+onlyInTarget == 0
	return r.report, r.explain(err)
}

func newRunner(source Source, from *Info, target Target, to *Info, o *Options) *runner {
	return &runner{
		Options: *o, source: source, target: target, from: *from, to: *to, pending: to.Pending, lastKeys: &keyPass{}, history: historyOf(from, to, o),
		copied: map[migrateproto.Ref]bool{}, written: map[migrateproto.Ref]bool{}, tokens: map[migrateproto.Ref]bool{},
		report: &Report{Source: from.Name(), Target: to.Name(), DryRun: o.DryRun, Warnings: warnings(from, to)},
	}
}

// prepare checks that the migration may start. It writes nothing.
func (r *runner) prepare(ctx context.Context) error {
	if err := cmp.Or(compatible(&r.from, &r.to), checkSecrets(&r.to, r.Secrets), r.moveRefusal()); err != nil {
		return err
	}
	if err := r.unseal(ctx); err != nil {
		return err
	}
	if r.to.Product == Holdfast {
		r.to.Secrets = cmp.Or(r.Secrets, r.to.Secrets)
		r.report.Secrets = cmp.Or(r.to.Secrets, settings.SecretsHashed)
	}
	return r.plan(ctx)
}

// prepareTarget applies the choice of how secrets are stored. stored is the target's current one.
func (r *runner) prepareTarget(ctx context.Context, stored string) error {
	if r.to.Secrets == stored {
		return nil
	}
	return r.setSecretStorage(ctx)
}

func (r *runner) progress(format string, args ...any) {
	if r.Progress != nil {
		r.Progress(format, args...)
	}
}

func (r *runner) run() uint64 {
	if r.pending == nil {
		return 0
	}
	return r.pending.Run
}

// plan compares the clusters, and returns an error if the migration needs more consent.
func (r *runner) plan(ctx context.Context) error {
	r.progress("Comparing %s with %s", r.from.Name(), r.to.Name())
	if !r.Online {
		if err := r.loadKeys(ctx); err != nil {
			return err
		}
	}
	r.occupied = len(r.keys) > 0
	_, err := r.pass(ctx, false, nil)
	return err
}

// persist migrates, and starts over after a transient error.
func (r *runner) persist(ctx context.Context) error {
	for {
		err := r.migrate(ctx)
		if r.failures++; !errors.As(err, new(transientError)) || r.failures > maxFailures {
			return err
		}
		r.progress("Retrying: %v", err)
		if !retry.Sleep(ctx, retryDelay) {
			return ctx.Err()
		}
	}
}

func (r *runner) migrate(ctx context.Context) error {
	if r.completing { // the response to Complete may have been lost
		now, err := r.target.Describe(ctx)
		if r.report.Complete = err == nil && now.Pending == nil; err != nil || r.report.Complete {
			return err
		}
		r.completing = false
	}
	if err := r.begin(ctx); err != nil {
		return err
	}
	changes, err := r.pass(ctx, true, nil)
	if err != nil {
		return err
	}
	r.failures = 0
	r.progress("Copied %d changes", changes)
	if r.Follow != nil {
		if err := r.follow(ctx); err != nil {
			return err
		}
	}
	requested := time.Now()
	if err := r.finish(ctx); err != nil {
		return err
	}
	r.report.Complete, r.report.CutoverSeconds = true, time.Since(requested).Round(time.Millisecond).Seconds()
	return nil
}

// begin closes the target, which fences all earlier requests, and reads its keys.
func (r *runner) begin(ctx context.Context) error {
	r.started = true
	if r.Online {
		return nil
	}
	if err := r.close(ctx); err != nil {
		return err
	}
	return r.loadKeys(ctx)
}

func (r *runner) close(ctx context.Context) error {
	r.started = true
	pending, err := r.target.Begin(ctx, migrateproto.Begin{Source: r.from.Name(), Run: r.run()})
	if err != nil {
		return err
	}
	switch {
	case pending != nil && r.pending == nil:
		r.progress("Closed %s to clients until the migration is complete", r.to.Name())
	case pending != nil && !r.moving:
		r.progress("Resuming the migration that started at %s", pending.Started.Format(time.RFC3339))
	}
	r.pending = pending
	return nil
}

// follow copies changes until the cutover is requested. It rests as long as a pass took, to limit the load on the source.
func (r *runner) follow(ctx context.Context) error {
	if r.cutover == nil {
		r.cutover = r.Follow()
	}
	for rest := r.Quiet; ; {
		if !retry.SleepOrWake(ctx, rest, r.cutover) {
			return ctx.Err()
		}
		select {
		case <-r.cutover:
			return nil
		default:
		}
		start := time.Now()
		changes, err := r.pass(ctx, true, r.cutover)
		if err != nil && !errors.Is(err, errOutdated) {
			return err
		}
		took := time.Since(start)
		if r.failures, rest = 0, max(r.Quiet, took); changes > 0 {
			r.progress("Copied %d changes in %v", changes, took.Round(time.Millisecond))
		}
	}
}

// finish copies the last changes and opens the target, once the clusters are equal.
func (r *runner) finish(ctx context.Context) error {
	r.progress("Starting the final comparison")
	if err := r.refreshAccess(ctx); err != nil {
		return err
	}
	if err := r.fenceRefusal(ctx); err != nil {
		return err
	}
	if err := r.equalize(ctx); err != nil {
		return err
	}
	if err := r.lockRefusal(); err != nil {
		return err
	}
	r.completing = true
	if r.Online {
		return nil
	}
	return r.target.Complete(ctx, r.completion())
}

func (r *runner) completion() migrateproto.Complete {
	return migrateproto.Complete{Run: r.run(), Index: r.report.SourceIndex, Receipt: r.receipt}
}

// equalize copies until a comparison finds no difference.
func (r *runner) equalize(ctx context.Context) error {
	var difference string
	for range cutoverAttempts {
		var err error
		difference, err = r.converge(ctx)
		if err != nil || difference == "" {
			return err
		}
		r.progress("Comparing again: %s", difference)
	}
	return &problem.Cause{What: "the migration is not complete", Why: difference, Next: "Stop every client that writes to either cluster, and run the command again."}
}

// refreshAccess reads the ACL settings of both clusters again, because they may have changed while the migration was following.
func (r *runner) refreshAccess(ctx context.Context) error {
	if r.Follow == nil && !r.moving {
		return nil
	}
	from, err := r.source.Describe(ctx)
	if err != nil {
		return err
	}
	to, err := r.target.Describe(ctx)
	if err != nil {
		return err
	}
	r.from.ACL, r.from.Enforces, r.to.ACL, r.to.Enforces = from.ACL, from.Enforces, to.ACL, to.Enforces
	if r.to.storesSecrets() && !to.storesSecrets() {
		return &problem.Cause{Why: settings.SecretStorage + " of the target is no longer " + settings.SecretsReadable, Next: "Run the command again with -secrets."}
	}
	return nil
}

// converge makes one pass and verifies it. It returns the difference that remains, or "".
func (r *runner) converge(ctx context.Context) (difference string, err error) {
	start := time.Now()
	if _, err := r.pass(ctx, true, nil); err != nil {
		return "", err
	}
	difference, err = r.verifyKeys(ctx)
	if err != nil {
		return "", err
	}
	if difference != "" {
		return difference, r.loadKeys(ctx)
	}
	if !retry.Sleep(ctx, r.Quiet-time.Since(start)) {
		return "", ctx.Err()
	}
	seen := r.source.Index() // the read below reflects every change up to this index
	tables, err := r.source.Tables(ctx)
	if err != nil {
		return "", err
	}
	plan, err := r.planObjects(ctx, &tables)
	switch {
	case err != nil:
		return "", err
	case len(plan.put) > 0:
		return fmt.Sprintf("%s %s differs", plan.put[0].Kind, nameOf(&plan.put[0])), nil
	case len(plan.delete) > 0:
		return fmt.Sprintf("%s %s was deleted", plan.delete[0].Kind, plan.delete[0].ID), nil
	}
	r.describe(&r.writes, plan, &tables)
	if err := r.refusal(); err != nil {
		return "", err
	}
	r.receipt = migrateproto.NewReceipt(r.from.origin(), seen, r.withACLs(), slices.Concat(r.lastKeys.skipped, plan.skipped, r.movedLocks()))
	index, err := r.source.KeyIndex(ctx)
	if r.report.SourceIndex = r.source.Index(); err == nil && !r.Online && index != r.keyIndex {
		return "keys of the source are still being written", nil
	}
	return "", err
}

// verifyKeys returns how the keys of the target differ from those that were written, or "".
func (r *runner) verifyKeys(ctx context.Context) (difference string, _ error) {
	switch {
	case r.Online:
		return "", nil
	case r.newer != nil: // every other write was confirmed, and a checksum would never match while a client of Consul writes
		refused := r.newer.takeRefused()
		if len(refused) == 0 {
			return "", nil
		}
		r.writes.subtract(refused)
		return fmt.Sprintf("keys have changed in Consul during the copy (%d), such as %.80q", len(refused), refused[0].name), nil
	}
	sum, err := r.target.Checksum(ctx)
	if err != nil || sum == r.checksum() {
		return "", err
	}
	return "the keys of the target differ from those that were written", nil
}

// movedLocks returns the entries of the receipt for the locks of a move.
func (r *runner) movedLocks() (refs []migrateproto.Ref) {
	if !r.moving {
		return nil
	}
	for _, k := range r.lastKeys.locked[:min(len(r.lastKeys.locked), migrateproto.MaxLocks)] {
		refs = append(refs, migrateproto.LockRef(string(k.Name)))
	}
	return refs
}
