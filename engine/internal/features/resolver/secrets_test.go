// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package resolver

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// TestOnlyTheExplicitSettingErasesSecrets fails if eraseSecrets erases while the setting has no value, or during a migration.
func TestOnlyTheExplicitSettingErasesSecrets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := kv.New()
		leader := &flakyLeader{state: m}
		apply := func(cmds ...kv.Command) {
			t.Helper()
			leader.apply.Lock()
			defer leader.apply.Unlock()
			if _, err := m.Apply(kv.AppendBatch(nil, cmds...)); err != nil {
				t.Fatal(err)
			}
		}
		change := func(ops ...kv.TxnOp) kv.Command { return kv.Command{Op: kv.OpObjects, Value: kv.AppendTxn(nil, ops)} }
		set := func(value *string) kv.Command {
			return kv.Command{Op: kv.OpSettings, Settings: map[string]*string{settings.SecretStorage: value}}
		}
		text, err := acl.Encode(api.ACLToken{Description: "kept"}, "s3cret")
		if err != nil {
			t.Fatal(err)
		}
		apply(kv.Command{Op: kv.OpLevel, Index: kv.LatestLevel()}, set(new(settings.SecretsReadable)),
			change(kv.ACL.Set(&kv.Object{Name: acl.TokenPrefix + "t", Alias: "hash", JSON: text}), kv.Queries.Set(&kv.Object{Name: "q", Alias: "db", JSON: text})))
		a := New(startingReplica{state: m}, Options{Logger: hclog.NewNullLogger()})
		go a.eraseSecrets(t.Context(), leader)
		expect := func(when string, stored, reported bool) {
			t.Helper()
			synctest.Sleep(3 * eraseInterval)
			token, _ := m.Catalog().Aliased(kv.ACL, "hash")
			query, _ := m.Catalog().Aliased(kv.Queries, "db")
			for _, text := range []string{string(token.JSON), string(query.JSON)} {
				if strings.Contains(text, "s3cret") != stored || !strings.Contains(text, "kept") {
					t.Errorf("%s: %s", when, text)
				}
			}
			if p := a.SecretsProblem(); (p != nil) != reported {
				t.Errorf("%s: the status has %+v", when, p)
			}
		}
		expect("readable", true, true)
		apply(set(nil))
		expect("not set", true, true)

		planned := erasures(m.Catalog())
		apply(change(kv.ACL.Set(&kv.Object{Name: migrateproto.Record, JSON: []byte("{}")})), set(new(settings.SecretsHashed)))
		apply(planned...)
		expect("during a migration", true, false)
		apply(change(kv.ACL.Delete(migrateproto.Record)))
		expect("hashed", false, false)
		apply(set(nil))
		expect("not set after the erasure", false, false)
	})
}
