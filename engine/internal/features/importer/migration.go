// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package importer is the cluster's side of holdfast migrate. It keeps the cluster closed to clients while data is
// copied into it, stores that data with its IDs, and exports it for verification or rollback.
//
// The cluster is closed while the ACL table of the default partition has a record of the migration. The record is
// replicated and part of every backup, so incomplete data is never served. Each write of a migration is conditional on the
// record's index, so a request that outlives its process cannot undo a later write.
//
// The move of a running fleet adds a record with its phase (move.go), and copies sessions (sessions.go).
package importer

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

var (
	errSuperseded = fmt.Errorf("%w: another process has started, resumed or finished the migration", contract.ErrRefused)
)

const (
	// confirmTimeout is how long a client's request waits to learn whether the migration has just completed.
	confirmTimeout = 250 * time.Millisecond
)

type record struct {
	Source  string
	Started time.Time
	// KeyIndex is the partition's index after the cluster was closed. It is valid only in the cluster ClusterID, and while
	// the record has the CreateIndex Created: a restore gives all data new indexes.
	KeyIndex, Created uint64
	ClusterID         string
	// Runs counts the calls of Begin, so that each of them changes the record.
	Runs uint64
}

// Options describe the cluster.
type Options struct {
	ClusterID, Datacenter string
	OtherPartitions       []string
	// Usage returns the size of the server's data and its quota.
	Usage func() *api.DataUsage
	// Prefixes returns the data of the key prefixes that have a quota, and of the top largest others.
	Prefixes func(top int) []api.PrefixUsage
}

// Migration is the state of a migration on one server. It is safe for concurrent use.
type Migration struct {
	opts    Options
	replica feature.Replica
	move    atomic.Pointer[decodedMove] // nil until the state has a move
}

// New returns the gate for the replica of the default partition. The caller must install its Hooks.
func New(r feature.Replica, o Options) *Migration { return &Migration{opts: o, replica: r} }

// Hooks returns the hooks to install in the replica.
func (mig *Migration) Hooks() feature.Hooks {
	return feature.Hooks{Admit: mig.admit, AdmitRead: mig.admitRead}
}

// admit refuses writes of keys that a lagging server forwards. The migration would mistake them for its own.
func (mig *Migration) admit(cmd []byte) error {
	switch kv.OpOf(cmd) {
	case kv.OpPut, kv.OpCAS, kv.OpDelete, kv.OpDeleteCAS, kv.OpDeleteTree, kv.OpLock, kv.OpUnlock, kv.OpTxn, kv.OpSwitch, kv.OpRestoreKeys, kv.OpRevert:
		return cmp.Or(mig.Err(), mig.WriteErr())
	case kv.OpObjects, kv.OpCatalog:
		if mig.WriteErr() != nil {
			return mig.admitWhileReturning(cmd)
		}
	case kv.OpSession: // a migration creates sessions in a closed cluster
		return mig.WriteErr()
	}
	return nil
}

// admitRead refuses reads of keys that a lagging server forwards. Servers use the empty key to compare their progress.
func (mig *Migration) admitRead(q kv.Query) error {
	switch {
	case q.Kind == kv.QueryGet && q.Key == "", q.Kind == kv.QueryKeys && q.Key == "" && mig.replica.State().Keys() == 0:
		return nil
	case q.Kind == kv.QueryGet, q.Kind == kv.QueryTxn, q.Kind == kv.QueryCatalogTxn, q.Kind.IsList():
		return mig.Err()
	}
	return nil
}

// Err returns ErrPending while the local state has a migration in progress. It does not block.
func (mig *Migration) Err() error {
	if _, pending := mig.replica.State().Catalog().Object(kv.ACL, migrateproto.Record); pending {
		return contract.ErrMigrationPending
	}
	return nil
}

// Confirmed is like Err, but catches up with the leader before it refuses, so that all servers open at the same time.
func (mig *Migration) Confirmed(ctx context.Context) error {
	if mig.Err() == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	_, _, _ = mig.replica.Catalog(ctx, contract.Default) // without a leader, the local state decides
	return mig.Err()
}

// Problem describes a migration in progress for the status, or returns nil.
func (mig *Migration) Problem() *api.Problem {
	catalog := mig.replica.State().Catalog()
	p := mig.pending(catalog)
	if p == nil || mig.moveIn(catalog).Phase.Active() {
		return nil
	}
	return &api.Problem{
		What: "the cluster accepts no clients", Why: fmt.Sprintf("a migration from %s started at %s and is not complete", p.Source, p.Started.Format(time.RFC3339)),
		Next: "If holdfast migrate or holdfast import is no longer running, run it again to resume, or run holdfast migrate -abort", Failing: true,
	}
}

func (mig *Migration) pending(c kv.Catalog) *migrateproto.Pending {
	o, ok := c.Object(kv.ACL, migrateproto.Record)
	if !ok {
		return nil
	}
	r := acl.Decode[record](&o)
	p := &migrateproto.Pending{Source: r.Source, Started: r.Started, Run: o.ModifyIndex, KeyIndex: r.KeyIndex, ObjectIndex: o.CreateIndex}
	if r.Created != o.CreateIndex || r.ClusterID != mig.opts.ClusterID {
		p.KeyIndex = math.MaxUint64
	}
	return p
}

// state returns a state with every acknowledged write.
func (mig *Migration) state(ctx context.Context) (*kv.StateMachine, error) {
	s, err := mig.replica.Snapshot(ctx, contract.Consistent)
	return s.State, err
}

// State describes the cluster, except for its ACL mode.
func (mig *Migration) State(ctx context.Context) (migrateproto.State, error) {
	m, err := mig.state(ctx)
	if err != nil {
		return migrateproto.State{}, err
	}
	stored := m.Settings()
	s := migrateproto.State{
		ClusterID: mig.opts.ClusterID, Datacenter: mig.opts.Datacenter, OtherPartitions: mig.opts.OtherPartitions, Level: m.Level(), Pending: mig.pending(m.Catalog()),
		Index: max(m.Index(), catalogIndex(m)), KeyIndex: m.Read(kv.Query{Kind: kv.QueryGet}).Index, Data: *mig.opts.Usage(),
		Secrets: stored.Set[settings.SecretStorage], Move: mig.moveIn(m.Catalog()),
		Enforces: migrateproto.Enforcement{
			ExactRules: true, AgentTokens: stored.Enabled(settings.EnforceAgentTokens), KeyListPolicy: stored.Enabled(settings.KeyListPolicy),
		},
	}
	for _, p := range mig.opts.Prefixes(0) {
		s.PrefixQuotas = append(s.PrefixQuotas, migrateproto.PrefixQuota{Prefix: p.Prefix, Bytes: p.DataBytes, QuotaBytes: p.QuotaBytes})
	}
	if o, ok := m.Catalog().Object(kv.ACL, migrateproto.ReceiptRecord); ok {
		s.Receipt = new(acl.Decode[migrateproto.Receipt](&o))
	}
	return s, nil
}

func catalogIndex(m *kv.StateMachine) uint64 {
	return m.Catalog().Index(kv.Query{Kind: kv.QueryCatalog})
}

// current returns the newest state and the record in it, if run is the current one. For run 0 there must be no record.
func (mig *Migration) current(ctx context.Context, run uint64) (*kv.StateMachine, *kv.Object, error) {
	m, err := mig.state(ctx)
	if err != nil {
		return nil, nil, err
	}
	o, _ := m.Catalog().Object(kv.ACL, migrateproto.Record)
	if o.ModifyIndex != run {
		return nil, nil, errSuperseded
	}
	return m, &o, nil
}

// maxSource bounds the name of a source, which the status shows.
const maxSource = 256

// Begin closes the cluster, or resumes a migration in progress.
func (mig *Migration) Begin(ctx context.Context, b migrateproto.Begin) (*migrateproto.Pending, error) {
	if b.Source == "" || len(b.Source) > maxSource {
		return nil, fmt.Errorf("%w: the source needs a name of 1 to %d bytes", kv.ErrInvalid, maxSource)
	}
	m, o, err := mig.current(ctx, b.Run)
	if err != nil {
		return nil, err
	}
	if phase := mig.moveIn(m.Catalog()).Phase; phase.Active() && !phase.ServedByConsul() {
		return nil, errMoving(phase)
	}
	r := acl.Decode[record](o)
	if b.Run == 0 {
		r = record{Source: b.Source, Started: time.Now().UTC().Truncate(time.Second)}
		if o, err = mig.store(ctx, r, 0); err != nil {
			return nil, err
		}
	}
	if r.Created != o.CreateIndex || r.ClusterID != mig.opts.ClusterID {
		res, err := mig.replica.Apply(ctx, kv.Command{Op: kv.OpBarrier}) // the barrier is applied after every write that was already admitted
		if err != nil {
			return nil, err
		}
		r.KeyIndex, r.Created, r.ClusterID = res.Index, o.CreateIndex, mig.opts.ClusterID
	}
	r.Runs++
	if o, err = mig.store(ctx, r, o.ModifyIndex); err != nil {
		return nil, err
	}
	if p := mig.pending(m.Catalog()); p != nil && p.Run == o.ModifyIndex {
		return p, nil
	}
	return nil, errSuperseded
}

// store replaces the record if its ModifyIndex equals index, and returns the new record.
func (mig *Migration) store(ctx context.Context, r record, index uint64) (*kv.Object, error) {
	text, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	if err := mig.fenced(ctx, kv.ACL.SetIf(&kv.Object{Name: migrateproto.Record, JSON: text}, index)); err != nil {
		return nil, err
	}
	m, err := mig.state(ctx)
	if err != nil {
		return nil, err
	}
	o, _ := m.Catalog().Object(kv.ACL, migrateproto.Record)
	if string(o.JSON) != string(text) {
		return nil, errSuperseded
	}
	return &o, nil
}

// Complete opens the cluster, and stores the receipt atomically with that. During a move, it accepts only an abort, which also
// ends the move.
func (mig *Migration) Complete(ctx context.Context, c migrateproto.Complete) error {
	m, err := mig.state(ctx)
	if err != nil {
		return err
	}
	move := mig.moveIn(m.Catalog())
	stored, _ := m.Catalog().Object(kv.ACL, migrateproto.MoveRecord)
	var ops []kv.TxnOp
	switch {
	case !move.Phase.Active():
		ops = []kv.TxnOp{unchanged(migrateproto.MoveRecord, &stored)}
	case move.Phase == migrateproto.Preparing && c.Receipt == nil:
		aborted := migrateproto.Move{Revision: nextRevision(move.Revision, time.Now())}
		ops = []kv.TxnOp{setMove(&aborted, stored.ModifyIndex)}
	default:
		return errMoving(move.Phase)
	}
	return mig.open(ctx, c, ops...)
}

// open ends the migration, atomically with further operations.
func (mig *Migration) open(ctx context.Context, c migrateproto.Complete, with ...kv.TxnOp) error {
	if c.Run == 0 {
		return fmt.Errorf("%w: the run is missing", kv.ErrInvalid)
	}
	_, o, err := mig.current(ctx, c.Run)
	if err != nil {
		return err
	}
	if err := mig.advance(ctx, kv.AdvanceQueries(c.Index)); err != nil {
		return err
	}
	ops := append([]kv.TxnOp{fence(o), kv.ACL.Delete(migrateproto.Record)}, with...)
	if c.Receipt != nil {
		text, err := json.Marshal(c.Receipt)
		if err != nil {
			return err
		}
		ops = append(ops, kv.ACL.Set(&kv.Object{Name: migrateproto.ReceiptRecord, JSON: text}))
	}
	return mig.fenced(ctx, ops...)
}

func (mig *Migration) advance(ctx context.Context, cmd kv.Command) error {
	if err := cmd.Validate(); err != nil {
		return err
	}
	_, err := mig.replica.Apply(ctx, cmd)
	return err
}

// fence returns an operation that changes nothing, and fails unless the record is unchanged since it was read as o.
func fence(o *kv.Object) kv.TxnOp { return unchanged(migrateproto.Record, o) }

// unchanged is like fence, for the row with any name.
func unchanged(name string, o *kv.Object) kv.TxnOp {
	if o.ModifyIndex == 0 {
		return kv.ACL.DeleteIf(name, 0)
	}
	return kv.ACL.SetIf(o, o.ModifyIndex)
}

// fenced applies operations atomically. The first is a condition on the record.
func (mig *Migration) fenced(ctx context.Context, ops ...kv.TxnOp) error {
	cmd, err := kv.ChangeObjects(ops...)
	if err != nil {
		return err
	}
	res, err := mig.replica.Apply(ctx, cmd)
	switch {
	case err != nil || res.OK:
		return err
	case res.Code != kv.CodeOK:
		return fmt.Errorf("%w: %s", contract.ErrOutcomeUnknown, res.Message)
	}
	done, err := kv.DecodeTxnResult([]byte(res.Message))
	if err != nil || len(done.Errors) == 0 || done.Errors[0].Op == 0 {
		return errSuperseded
	}
	failed := done.Errors[0]
	return fmt.Errorf("%w: %v %q: %s", contract.ErrRefused, ops[failed.Op].Verb, ops[failed.Op].Key, failed.What)
}
