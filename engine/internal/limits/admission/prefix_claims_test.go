// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// randomWrite returns a write to a few keys, which may grow, shrink, delete or fail.
func randomWrite(random *rand.Rand) kv.Command {
	key := func() string { return fmt.Sprint("a/", random.IntN(12)) }
	value := func() []byte { return make([]byte, 200*random.IntN(5)) }
	switch random.IntN(6) {
	case 0:
		return kv.Command{Op: kv.OpDelete, Key: key()}
	case 1:
		return kv.Command{Op: kv.OpCAS, Key: key(), Value: value(), Index: 1 << 40}
	case 2:
		return txnOf(kv.TxnOp{Verb: kv.VerbSet, Key: key(), Value: value()}, kv.TxnOp{Verb: kv.VerbSet, Key: key(), Value: value()})
	}
	return kv.Command{Op: kv.OpPut, Key: key(), Value: value()}
}

// Whatever the order in which admitted writes are applied, the quota holds, and only applied data causes a refusal. The test
// fails if claims are ignored, if a write that adds nothing holds none, and without the claims of other partitions.
func TestClaimsKeepTheQuota(t *testing.T) {
	const limit = 4000
	type flight struct {
		to    guardedState
		cmd   kv.Command
		claim *Claim
	}
	for seed := range uint64(60) {
		random := rand.New(rand.NewPCG(seed, 0))
		q := NewQuota(0, hclog.NewNullLogger())
		partitions := []guardedState{addPartition(t, q)}
		if seed%2 == 1 {
			partitions = append(partitions, addPartition(t, q))
		}
		partitions[0].expect(true, kv.Command{Op: kv.OpSettings, Settings: map[string]*string{settings.PrefixQuota + "a/": new(fmt.Sprint(limit))}})
		var inFlight []flight
		for range 500 {
			if len(inFlight) > random.IntN(16) {
				i := random.IntN(len(inFlight))
				f := inFlight[i]
				inFlight = append(inFlight[:i], inFlight[i+1:]...)
				if _, err := f.to.state.Apply(kv.AppendBatch(nil, f.cmd)); err != nil {
					t.Fatal(err)
				}
				f.claim.Release()
				if used := q.prefixBytes("a/"); used > limit {
					t.Fatalf("seed %d: the prefix uses %d bytes", seed, used)
				}
				continue
			}
			f := flight{to: partitions[random.IntN(len(partitions))], cmd: randomWrite(random)}
			encoded := kv.AppendCommand(nil, &f.cmd)
			var err error
			f.claim, err = f.to.claims.Check(encoded)
			if f.claim != nil {
				err = f.to.claims.Try(f.claim, false)
			}
			if errors.Is(err, ErrUndecided) {
				err = f.to.claims.Decide(t.Context(), []*Claim{f.claim})[0]
			}
			after := q.prefixBytes("a/")
			for _, growth := range f.to.state.KeyGrowth(encoded) {
				after += growth
			}
			switch {
			case err == nil:
				inFlight = append(inFlight, f)
			case errors.Is(err, ErrQuota) && after <= limit:
				t.Fatalf("seed %d: a write that fits: %v", seed, err)
			case errors.Is(err, ErrUndecided) && len(inFlight) == 0:
				t.Fatalf("seed %d: a write waits for nothing", seed)
			}
		}
	}
}
