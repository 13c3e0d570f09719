// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package importer

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// errReturning is an ErrPending, so that client nodes hold the write for Consul.
var errReturning = fmt.Errorf("the fleet is switching back to Consul: %w", contract.ErrMigrationPending)

func errMoving(phase migrateproto.Phase) error {
	return fmt.Errorf("%w: a move from Consul is in the phase %q: run holdfast migrate -status", contract.ErrRefused, phase)
}

// leaderCheck is how often a server that waits for a step checks that it would learn of one.
const leaderCheck = 2 * time.Second

// A decodedMove saves every write from decoding the record.
type decodedMove struct {
	text []byte
	move migrateproto.Move
}

// moveIn returns the move of a state, which is zero without a record.
func (mig *Migration) moveIn(c kv.Catalog) migrateproto.Move {
	o, ok := c.Object(kv.ACL, migrateproto.MoveRecord)
	if !ok {
		return migrateproto.Move{}
	}
	last := mig.move.Load()
	if last == nil || !bytes.Equal(last.text, o.JSON) {
		last = &decodedMove{bytes.Clone(o.JSON), acl.Decode[migrateproto.Move](&o)}
		mig.move.Store(last)
	}
	return last.move
}

// Move returns the move in the local state. It does not block.
func (mig *Migration) Move() migrateproto.Move { return mig.moveIn(mig.replica.State().Catalog()) }

// WriteErr returns an ErrPending while the local state is open only for reads. It does not block.
func (mig *Migration) WriteErr() error {
	if mig.Move().Phase == migrateproto.Returning {
		return errReturning
	}
	return nil
}

// AwaitMove returns the move once its revision is above after. It returns earlier if ctx is done, stopping is closed, or this
// server has no leader, so that the caller can ask another.
func (mig *Migration) AwaitMove(ctx context.Context, after uint64, stopping <-chan struct{}) migrateproto.Move {
	query := kv.Query{Kind: kv.QueryACL}
	for {
		state := mig.replica.State()
		catalog := state.Catalog()
		if move := mig.moveIn(catalog); move.Revision > after {
			return move
		}
		round, cancel := context.WithTimeout(ctx, leaderCheck)
		_, _ = state.Wait(round, query, catalog.Index(query)) // it fails only when the round ends
		cancel()
		select {
		case <-stopping:
			return mig.Move()
		default:
		}
		_, meta, err := mig.replica.Catalog(ctx, contract.Stale)
		if err != nil || !meta.KnownLeader || ctx.Err() != nil {
			return mig.Move()
		}
	}
}

// nextRevision counts milliseconds, which stay below 2^53.
func nextRevision(last uint64, now time.Time) uint64 {
	return max(last+1, uint64(max(now.UnixMilli(), 0)))
}

// setMove returns the operation that stores a move, if the row still has the index.
func setMove(move *migrateproto.Move, index uint64) kv.TxnOp {
	text, _ := json.Marshal(move) // strings, numbers and a time only
	return kv.ACL.SetIf(&kv.Object{Name: migrateproto.MoveRecord, JSON: text}, index)
}

// afterStep returns the move after a step. closed reports whether a migration is pending.
func afterStep(move migrateproto.Move, closed bool, step *migrateproto.Step, now time.Time) (migrateproto.Move, error) {
	switch {
	case step.Revision != move.Revision:
		return move, errSuperseded
	case !move.Phase.LeadsTo(step.To):
		return move, fmt.Errorf("%w: the phase %q does not lead to %.20q", contract.ErrRefused, move.Phase, step.To)
	case closed != move.Phase.ServedByConsul():
		return move, fmt.Errorf("%w: a move starts in a cluster that a migration has closed", contract.ErrRefused)
	case len(step.Source) > maxSource || step.Hold < 0 || step.Hold > migrateproto.MoveWait || step.Pause < 0:
		return move, fmt.Errorf("%w: a step needs a source of up to %d bytes, and a hold of up to %v", kv.ErrInvalid, maxSource, migrateproto.MoveWait)
	case closed && step.To == migrateproto.Switched && step.Complete == nil:
		return move, fmt.Errorf("%w: the step must complete the migration", kv.ErrInvalid)
	}
	next := move
	next.Phase = step.To
	next.Revision = nextRevision(move.Revision, now)
	next.Source = cmp.Or(move.Source, step.Source)
	next.Hold = step.Hold
	next.Consent = step.Consent
	next.Pause = cmp.Or(step.Pause, move.Pause)
	next.Returned = move.Returned || move.Phase == migrateproto.Returning && step.To == migrateproto.Preparing
	if step.To != move.Phase {
		next.Since = now.UTC().Truncate(time.Second)
	}
	return next, nil
}

// Step changes the phase of the move, and opens or closes the cluster atomically with that. When a step to Returning returns,
// every write that the cluster has admitted is applied.
func (mig *Migration) Step(ctx context.Context, step migrateproto.Step) (migrateproto.Move, error) {
	m, err := mig.state(ctx)
	if err != nil {
		return migrateproto.Move{}, err
	}
	catalog := m.Catalog()
	pending, closed := catalog.Object(kv.ACL, migrateproto.Record)
	stored, _ := catalog.Object(kv.ACL, migrateproto.MoveRecord)
	next, err := afterStep(mig.moveIn(catalog), closed, &step, time.Now())
	if err != nil {
		return next, err
	}
	set := setMove(&next, stored.ModifyIndex)
	switch {
	case closed && next.Phase == migrateproto.Switched:
		err = mig.open(ctx, *step.Complete, set)
	case !closed && next.Phase == migrateproto.Preparing:
		text, _ := json.Marshal(record{Source: next.Source, Started: next.Since}) // as in setMove
		err = mig.fenced(ctx, set, kv.ACL.SetIf(&kv.Object{Name: migrateproto.Record, JSON: text}, 0))
	default:
		err = mig.fenced(ctx, append([]kv.TxnOp{set, fence(&pending)}, extendReceipt(catalog, step.Received)...)...)
	}
	if err == nil && next.Phase == migrateproto.Returning {
		_, err = mig.replica.Apply(ctx, kv.Command{Op: kv.OpBarrier})
	}
	return next, err
}

// extendReceipt returns the operations that make the receipt cover an index of the source.
func extendReceipt(c kv.Catalog, index uint64) []kv.TxnOp {
	stored, _ := c.Object(kv.ACL, migrateproto.ReceiptRecord)
	receipt := acl.Decode[migrateproto.Receipt](&stored)
	if receipt.Index == 0 || receipt.Index >= index { // the former covers nothing on purpose
		return nil
	}
	receipt.Index = index
	text, _ := json.Marshal(&receipt) // as in setMove
	return []kv.TxnOp{kv.ACL.Set(&kv.Object{Name: migrateproto.ReceiptRecord, JSON: text})}
}

// admitWhileReturning refuses a command with operations on objects or the catalog, unless it is a step of the move, or about
// nodes that run an agent. Those are not copied back, and DNS needs their health.
func (mig *Migration) admitWhileReturning(body []byte) error {
	cmd, _, err := kv.DecodeCommand(body)
	if err != nil {
		return err
	}
	ops, err := kv.TxnOps(cmd.Value)
	if err != nil {
		return err
	}
	if cmd.Op == kv.OpObjects {
		if len(ops) > 0 && ops[0].Verb >= kv.VerbSetACL && ops[0].Key == migrateproto.MoveRecord {
			return nil
		}
		return errReturning
	}
	catalog := mig.replica.State().Catalog()
	for i := range ops {
		node, _, _ := strings.Cut(ops[i].Key, "\x00")
		if ops[i].Verb < kv.VerbSetNode || !isAgent(catalog, node) {
			return errReturning
		}
	}
	return nil
}

// MoveProblem describes the phase of a move for the status, or returns nil.
func (mig *Migration) MoveProblem() *api.Problem {
	move := mig.Move()
	p := &api.Problem{
		What: fmt.Sprintf("the move from %s is in the phase %q", move.Source, move.Phase),
		Next: "Run holdfast migrate -status for the next step",
	}
	since := move.Since.Format(time.RFC3339)
	switch move.Phase {
	case migrateproto.Preparing:
		p.Why = "Consul serves, and this cluster has accepted no clients since " + since
	case migrateproto.Switched:
		p.Why = "this cluster has served since " + since + ", and the fleet can still switch back"
	case migrateproto.Switching, migrateproto.Returning:
		p.Why = "the switch started at " + since + ", and client nodes may hold writes until it ends"
		p.Kind, p.Failing = string(health.MovePaused), true
	default:
		return nil
	}
	return p
}
