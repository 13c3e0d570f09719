// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package resolver

import (
	"errors"
	"fmt"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

func TestPermissionsOfNodeWrites(t *testing.T) {
	const passing, warning, critical = api.HealthPassing, api.HealthWarning, api.HealthCritical
	must := func(cmd kv.Command, err error) kv.Command {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return cmd
	}
	check := func(id, service, status string) api.HealthCheck {
		return api.HealthCheck{CheckID: id, Name: id, ServiceID: service, Status: status}
	}
	register := func(s *api.NodeService, checks ...api.HealthCheck) kv.Command {
		return must(kv.Register(&api.CatalogRegistration{Node: "n", Address: "127.0.0.1", Service: s, Checks: checks}))
	}
	deregister := func(service, check string) kv.Command {
		return must(kv.Deregister(&api.CatalogDeregistration{Node: "n", ServiceID: service, CheckID: check}))
	}
	m := kv.New()
	if _, err := m.Apply(kv.AppendBatch(nil,
		register(&api.NodeService{ID: "v", Service: "vault"}, check(passing, "v", passing), check(warning, "v", warning), check(critical, "v", critical)),
		register(&api.NodeService{ID: "w", Service: "web"}, check("disk", "", critical)),
	)); err != nil {
		t.Fatal(err)
	}
	const none, vault = `[]`, `[service "vault"]`
	for name, tc := range map[string]struct {
		cmd       kv.Command
		presented bool
		want      string
		err       error
	}{
		"the node's entry":                 {cmd: register(nil), presented: true, want: none},
		"a check of the node":              {cmd: register(nil, check("disk", "", passing)), want: none},
		"a check of the node with a token": {cmd: register(nil, check("disk", "", passing)), presented: true, want: `[node "n"]`},
		"a new service":                    {cmd: register(&api.NodeService{ID: "X", Service: "db"}, check("c", "X", passing)), want: `[service "db" service "db"]`},
		"a service under another's ID":     {cmd: register(&api.NodeService{ID: "w", Service: "vault"}), want: vault},
		"a new check":                      {cmd: register(nil, check("c", "V", critical)), want: vault},
		"a check without its service":      {cmd: register(nil, check("c", "gone", passing)), want: none, err: errNoService},
		"a recovery":                       {cmd: register(nil, check("CRITICAL", "v", passing)), want: vault},
		"a partial recovery":               {cmd: register(nil, check(critical, "v", warning)), want: vault},
		"a check that keeps passing":       {cmd: register(nil, check(passing, "v", passing)), want: vault},
		"a failure":                        {cmd: register(nil, check(passing, "v", critical), check(critical, "v", critical)), presented: true, want: none},
		"a warning":                        {cmd: register(nil, check(passing, "v", warning)), want: none},
		"a failing check moves":            {cmd: register(nil, check(critical, "w", critical)), want: `[service "vault" service "web"]`},
		"a failing check joins the node":   {cmd: register(nil, check(critical, "", passing)), want: vault},
		"a failing check is removed":       {cmd: deregister("", warning), want: vault},
		"a passing check is removed":       {cmd: deregister("", passing), want: none},
		"a check of the node is removed":   {cmd: deregister("", "disk"), presented: true, want: none},
		"a service is removed":             {cmd: deregister("v", ""), presented: true, want: none},
	} {
		ops, err := kv.TxnOps(tc.cmd.Value)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := permissionsFor(m.Catalog(), ops, tc.presented); fmt.Sprint(got) != tc.want || !errors.Is(err, tc.err) {
			t.Errorf("%s: %v, %v; want %s, %v", name, got, err, tc.want, tc.err)
		}
	}
}
