// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package consul

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
)

// outOfScopeRE matches the resources of the service mesh and of Consul Enterprise.
var outOfScopeRE = regexp.MustCompile(`^consul_(config_entry|intention|certificate_authority|peering|admin_partition|license|namespace|network_area)`)

// A workspace is a copy of testdata/provider, with its state.
type workspace struct {
	dir string
	env []string
}

// newWorkspace uses the terraform and the provider on PATH. Nothing is downloaded.
func newWorkspace(t *testing.T) *workspace {
	t.Helper()
	program(t, "terraform")
	plugins := ""
	for _, dir := range filepath.SplitList(os.Getenv("PATH")) {
		if found, _ := filepath.Glob(filepath.Join(dir, "terraform-provider-consul*")); len(found) > 0 && plugins == "" {
			plugins = dir
		}
	}
	if plugins == "" {
		t.Fatal("terraform-provider-consul is not on PATH: make test-long SUITE=consul installs it")
	}
	w := &workspace{dir: t.TempDir(), env: []string{
		"TF_CLI_CONFIG_FILE=" + writeFile(t, "terraformrc", fmt.Sprintf("provider_installation {\ndev_overrides { \"hashicorp/consul\" = %q }\n}\n", plugins)),
		"TF_CLI_ARGS=-no-color", "CONSUL_HTTP_TOKEN=" + rootToken,
		"TF_VAR_ca_file=" + consulCA(t), "TF_VAR_public_key=" + testca.NewIssuer(t).PublicKey(), "TF_VAR_service_account_jwt=" + serviceAccountJWT,
	}}
	if err := os.CopyFS(w.dir, os.DirFS("testdata/provider")); err != nil {
		t.Fatal(err)
	}
	return w
}

// run runs a command of terraform that has to succeed against a server, and returns its standard output.
func (w *workspace) run(t *testing.T, s *server, line string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := command(program(t, "terraform"), strings.Fields(line)...)
	cmd.Dir, cmd.Stderr = w.dir, &stderr
	cmd.Env = append(append(cmd.Env, w.env...), "CONSUL_HTTP_ADDR="+s.http)
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("terraform %s: %v\n%s%s", line, err, out, &stderr)
	}
	return string(out)
}

// expectDeployedSecret checks that the secret that the configuration has written to a key is that of its token.
func expectDeployedSecret(t *testing.T, s *server) {
	t.Helper()
	secret := s.must(t, http.MethodGet, "/v1/kv/app/token?raw", rootToken, "")
	expectText(t, s.must(t, http.MethodGet, "/v1/acl/token/self", secret, ""), "The application")
	expectText(t, s.must(t, http.MethodGet, "/v1/query/db/execute", "", ""), `"Port":5432`)
}

// expectDestroyed checks that a server has nothing of the configuration.
func expectDestroyed(t *testing.T, s *server) {
	t.Helper()
	s.expectStatus(t, "/v1/kv/?recurse", rootToken, http.StatusNotFound)
	for path, name := range map[string]string{
		"acl/tokens": "The application", "acl/policies": "discover", "acl/roles": "ID", "acl/auth-methods": "Name", "acl/binding-rules": "ID",
		"query": "ID", "catalog/nodes": "192.0.2.", "agent/services": "local",
	} {
		if text := s.must(t, http.MethodGet, "/v1/"+path, rootToken, ""); strings.Contains(text, name) {
			t.Errorf("/v1/%s still returns %s", path, text)
		}
	}
}

// TestProvider applies and destroys a configuration with every resource of Consul's Terraform provider that is in scope.
func TestProvider(t *testing.T) {
	t.Parallel()
	w, s := newWorkspace(t), startHoldfast(t, agentACLConfig)
	mustRun(t, w.dir, "holdfast", "settings", "set", "-http-addr", s.http, "acl.secret_storage", "readable")
	w.run(t, s, "apply -auto-approve")
	w.run(t, s, "plan -detailed-exitcode")
	expectDeployedSecret(t, s)

	var schemas struct {
		Providers map[string]struct {
			Resources map[string]json.RawMessage `json:"resource_schemas"`
		} `json:"provider_schemas"`
	}
	if err := json.Unmarshal([]byte(w.run(t, s, "providers schema -json")), &schemas); err != nil || len(schemas.Providers) != 1 {
		t.Fatalf("the schemas of %d providers: %v", len(schemas.Providers), err)
	}
	state := "\n" + w.run(t, s, "state list")
	for _, provider := range schemas.Providers {
		for name := range provider.Resources {
			if !outOfScopeRE.MatchString(name) && !strings.Contains(state, "\n"+name+".") {
				t.Errorf("testdata/provider/main.tf has no %s", name)
			}
		}
	}

	w.run(t, s, "destroy -auto-approve")
	expectDestroyed(t, s)
}

// TestProviderAfterMigration checks that a state that was written against Consul describes the migrated cluster too.
func TestProviderAfterMigration(t *testing.T) {
	t.Parallel()
	if isOldConsul(t) {
		t.Skip("the provider sends fields that Consul 1.7 refuses, so it cannot create the state")
	}
	w, consul, holdfast := newWorkspace(t), startConsul(t, agentACLConfig), startHoldfast(t, agentACLConfig)
	w.run(t, consul, "apply -auto-approve")
	w.run(t, consul, "plan -detailed-exitcode")
	mustRun(t, w.dir, "holdfast", "migrate", "-consul-addr", consul.http, "-http-addr", holdfast.http, "-secrets", "readable", "-allow-unfenced")
	// A migration leaves the services of an agent to the applications that registered them.
	holdfast.must(t, http.MethodPut, "/v1/agent/service/register", rootToken, `{"Name": "local", "Address": "192.0.2.9", "Port": 80, "Tags": ["v1"]}`)
	w.run(t, holdfast, "plan -detailed-exitcode")
	expectDeployedSecret(t, holdfast)
	w.run(t, holdfast, "destroy -auto-approve")
	expectDestroyed(t, holdfast)
}
