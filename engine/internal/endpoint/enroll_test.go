// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package endpoint_test

import (
	"net/http"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/endpointtest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

func TestEnrollRuleNeedsLevel7(t *testing.T) {
	b := newBackend()
	apply := func(cmd kv.Command) {
		t.Helper()
		if res, err := b.Apply(t.Context(), "default", cmd); err != nil || !res.OK {
			t.Fatal(res, err)
		}
	}
	apply(kv.Command{Op: kv.OpLevel, Index: kv.Level7 - 1})
	apply(kv.Command{Op: kv.OpSettings, Settings: map[string]*string{kv.SettingACL: new("true")}})
	g := &guarded{TB: t, access: &access{Memory: b, authority: acl.Authority{Datacenter: "dc1"}}}
	g.Handler = endpointtest.Handler(b, wiring.Config{Datacenter: "dc1", Access: g.access})
	g.first = g.made("PUT /v1/acl/bootstrap", "", "").SecretID

	const policy = `{"Name":"enroll","Rules":"enroll_prefix \"web-\" { policy = \"write\" }"}`
	g.wants("PUT /v1/acl/policy", g.first, policy, http.StatusConflict, "this requires level 7")
	g.do("PUT /v1/acl/policy", `{"Name":"keys","Rules":"key \"enroll\" { policy = \"write\" }"}`)
	apply(kv.Command{Op: kv.OpLevel, Index: kv.Level7})
	g.do("PUT /v1/acl/policy", policy)
}
