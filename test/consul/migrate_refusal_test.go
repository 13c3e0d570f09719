// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package consul

import (
	"net/http"
	"strings"
	"testing"
)

func TestMigrateRefusals(t *testing.T) {
	t.Parallel()
	consul := startConsul(t, strings.Replace(aclConfig, "enabled = true", "enabled = true\n  enable_key_list_policy = true", 1))
	holdfast, dir := startHoldfast(t, aclConfig), t.TempDir()
	consul.must(t, http.MethodPut, "/v1/kv/secret/s", rootToken, "v")
	migrate := func(flags ...string) []string {
		return append([]string{"migrate", "-consul-addr", consul.http, "-http-addr", holdfast.http, "-allow-unfenced"}, flags...)
	}
	refused := func(args []string, parts ...string) {
		t.Helper()
		_, refusal, err := runProgram(t, dir, "holdfast", args...)
		if err == nil {
			t.Errorf("%v succeeded", args)
		}
		expectText(t, refusal, parts...)
	}

	// A cluster that has received nothing does not prove that anything was deleted.
	back := migrate("-reverse", "-overwrite", "-prune")
	refused(back, "no record", "-prune-uncopied")
	expectText(t, mustRun(t, dir, "holdfast", append(back, "-prune-uncopied", "-dry-run")...), "To be deleted", `key "secret/s"`)

	refused(migrate(), "holdfast settings set acl.enable_key_list_policy true", "-allow-wider-access")
	mustRun(t, dir, "holdfast", "settings", "set", "-http-addr", holdfast.http, "acl.enable_key_list_policy", "true")
	expectText(t, mustRun(t, dir, "holdfast", migrate()...), "found no difference")

	// Consul omits from lists what a deny rule hides from a management token.
	consul.create(t, http.MethodPut, "/v1/acl/policy", `{"Name": "no-secrets", "Rules": "key_prefix \"secret/\" { policy = \"deny\" }"}`)
	limited := consul.create(t, http.MethodPut, "/v1/acl/token", `{"Policies": [{"Name": "global-management"}, {"Name": "no-secrets"}]}`)
	refused(migrate("-overwrite", "-prune", "-consul-token-file", writeFile(t, "token", limited.SecretID)), "no-secrets")
	for _, s := range []*server{consul, holdfast} {
		s.expectStatus(t, "/v1/kv/secret/s", rootToken, http.StatusOK)
	}
}
