// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"errors"
	"fmt"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

func TestOwnedObjects(t *testing.T) {
	set := func(table ObjectTable, name, owner string) Command {
		return changeObjects(t, table.Set(&Object{Name: name, Alias: name, Session: owner, JSON: []byte("{}")}))
	}
	refused := func(m *StateMachine, cmd Command) bool {
		results, err := m.Apply(AppendBatch(nil, cmd))
		return err == nil && errors.Is(results[0].Refused(), ErrUnknownSession)
	}
	m := New()
	apply(t, m, Command{Op: OpLevel, Index: 6}, set(ACL, "method/a", ""), set(ACL, "method/ab", ""))
	if !refused(m, set(ACL, "token/early", "method/a")) {
		t.Error("an owner is accepted below level 7")
	}
	apply(t, m, Command{Op: OpLevel, Index: formatlevel.V7}, set(ACL, "token/other", "method/ab"))
	if !refused(m, set(ACL, "token/orphan", "method/gone")) || !refused(m, set(Queries, "q", "method/a")) {
		t.Error("a missing owner, or an owner of a query, is accepted")
	}
	for i := range 2 * MaxTxnOps {
		apply(t, m, set(ACL, fmt.Sprint("token/", i), "method/a"))
	}
	m = throughSnapshot(t, m)
	apply(t, m, set(ACL, "method/a", "")) // updating the auth method keeps its tokens
	if got := len(m.Catalog().Objects(ACL, "token/")); got != 2*MaxTxnOps+1 {
		t.Errorf("%d tokens after an update", got)
	}
	apply(t, m, changeObjects(t, ACL.Delete("method/a")))
	if left := m.Catalog().Objects(ACL, "token/"); len(left) != 1 || left[0].Name != "token/other" {
		t.Errorf("%d tokens are left", len(left))
	}
	if _, ok := m.Catalog().Aliased(ACL, "token/0"); ok {
		t.Error("a deleted token is found by its alias")
	}
}

func TestSettingsIfUnchanged(t *testing.T) {
	m := New()
	apply(t, m, Command{Op: OpLevel, Index: formatlevel.V7})
	index := m.Settings().Index
	for _, value := range []string{"false", "true"} { // the second write is refused, because the first one changed the index
		apply(t, m, Command{Op: OpSettings, Flags: IfUnchanged, Index: index, Settings: map[string]*string{settings.CleanupDeadServers: &value}})
		if got := m.Settings().Set[settings.CleanupDeadServers]; got != "false" {
			t.Errorf("%q after writing %q", got, value)
		}
	}
}
