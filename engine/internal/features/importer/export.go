// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package importer

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// pageBytes is how much of the state is read in one turn at the gate.
const pageBytes = 32 << 10

// Keys calls fn for every key of one state. The key is valid until fn returns.
func (mig *Migration) Keys(ctx context.Context, fn func(*migrateproto.Key) error) error {
	m, err := mig.state(ctx)
	if err != nil {
		return err
	}
	scan := m.Scan(kv.Query{Kind: kv.QueryList})
	defer scan.Close()
	var pass cpugate.Pass // fn may wait for the network
	defer pass.End()
	caller := cpugate.CallerOf(ctx)
	for more := true; more; {
		if err := pass.Step(ctx, caller.Gate(), cpugate.Transfer, caller.Client()); err != nil {
			return err
		}
		var page kv.Answer
		if page, more, err = scan.Next(pageBytes); err != nil {
			return err
		}
		for i := range page.Entries {
			e := &page.Entries[i]
			err = fn(&migrateproto.Key{Name: []byte(e.Key), Value: e.Value, Flags: e.Flags, Session: e.Session, LockIndex: e.LockIndex, CreateIndex: e.CreateIndex, ModifyIndex: e.ModifyIndex})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// Checksum returns the checksum of all keys.
func (mig *Migration) Checksum(ctx context.Context) (sum migrateproto.Checksum, err error) {
	err = mig.Keys(ctx, func(k *migrateproto.Key) error {
		sum.Add(k.Digest())
		return nil
	})
	return sum, err
}

func isAgent(c kv.Catalog, node string) bool {
	_, ok := c.CheckOf(node, contract.SerfHealth)
	return ok
}
