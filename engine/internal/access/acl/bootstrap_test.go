// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl_test

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Releases up to 0.1.1 created management tokens without the bootstrap record.
func TestBootstrapResetIndex(t *testing.T) {
	t.Parallel()
	const management = `"Policies":[{"ID":"` + acl.ManagementID + `"}]`
	for name, tc := range map[string]struct {
		objects map[string]string
		closed  bool
	}{
		"ordinary token":     {map[string]string{"token/t": `{}`}, false},
		"record":             {map[string]string{kv.BootstrapName: `{}`}, true},
		"management token":   {map[string]string{"token/t": `{` + management + `}`}, true},
		"expired token":      {map[string]string{"token/t": `{"ExpirationTime":"2001-01-01T00:00:00Z",` + management + `}`}, false},
		"role of a token":    {map[string]string{"token/t": `{"Roles":[{"ID":"r"}]}`, "role/r": `{` + management + `}`}, true},
		"role without token": {map[string]string{"token/t": `{}`, "role/r": `{` + management + `}`}, false},
	} {
		var ops []kv.TxnOp
		for name, text := range tc.objects {
			ops = append(ops, kv.ACL.Set(&kv.Object{Name: name, JSON: []byte(text)}))
		}
		cmd, err := kv.ChangeObjects(ops...)
		if err != nil {
			t.Fatal(err)
		}
		m := kv.New()
		if _, err := m.Apply(kv.AppendBatch(nil, kv.Command{Op: kv.OpLevel, Index: kv.LatestLevel()}, cmd)); err != nil {
			t.Fatal(err)
		}
		if index, closed := acl.BootstrapResetIndex(m.Catalog()); closed != tc.closed || closed == (index == 0) {
			t.Errorf("%s: index %d, closed %t", name, index, closed)
		}
	}
}
