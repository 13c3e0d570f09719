// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

const (
	asRoot       = "?token=root"
	missingToken = "6f1b0c52-0000-4000-8000-00000000dead"
	vaultToken   = "6f1b0c52-0000-4000-8000-0000000000aa"
)

// createServiceToken creates a token with the identity of a service, and returns its accessor ID.
func (c *Cluster) createServiceToken(at endpoint, secret, service string) string {
	c.tb.Helper()
	c.awaitResponse(at, "/v1/acl/token/self"+asRoot, "Initial Management")
	var token api.ACLToken
	text := c.expectResponse(at, "PUT /v1/acl/token"+asRoot, fmt.Sprintf(`{"SecretID": %q, "ServiceIdentities": [{"ServiceName": %q}]}`, secret, service), http.StatusOK, "")
	if err := json.Unmarshal([]byte(text), &token); err != nil {
		c.tb.Fatal(err)
	}
	return token.AccessorID
}

// awaitInstances waits until exactly these nodes are healthy instances of a service.
func (c *Cluster) awaitInstances(service string, want ...string) {
	c.tb.Helper()
	Eventually(c.tb, fmt.Sprint(service, " to run on ", want), func() error {
		var entries []api.ServiceEntry
		_, text := c.request(c.Node("a"), http.MethodGet, "/v1/health/service/"+service+asRoot+"&passing", "")
		if err := json.Unmarshal([]byte(text), &entries); err != nil {
			return fmt.Errorf("%w: %s", err, text)
		}
		var got []string
		for _, e := range entries {
			got = append(got, e.Node.Node)
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			return fmt.Errorf("it runs on %v", got)
		}
		return nil
	})
}

func (c *Cluster) awaitNoProblem(at endpoint, about string) {
	c.tb.Helper()
	Eventually(c.tb, "no problem about "+about, func() error {
		if _, text := c.request(at, http.MethodGet, "/_status/stores", ""); strings.Contains(text, about) {
			return fmt.Errorf("the status is %s", text)
		}
		return nil
	})
}

func serviceDefinitions(services ...string) (d node.Definitions) {
	for _, s := range services {
		d.Services = append(d.Services, json.RawMessage(s))
	}
	return d
}

// startWithTokens starts the server "a" and the client node "n", with TLS and default deny.
func startWithTokens(t *testing.T, tokens node.ACLConfig, d node.Definitions) (*Cluster, *node.Client) {
	issue := ownCA(t)
	c := New(t, Options{Servers: 1, ID: clusterID, Configure: func(cfg *node.Config) {
		secured(issue)(cfg)
		server := tokens
		server.InitialManagementToken = "root"
		withACLBlock(server)(cfg)
		cfg.Definitions = d
	}})
	return c, c.clientOn(c.net.base, "n", "a", withACLBlock(tokens), func(cfg *node.Config) {
		cfg.Security, cfg.Definitions = issue(clientNodeRole, "n"), d
	})
}

// The test fails without AuthorizeNode, for the client node and for the server.
func TestTokensOfDefinitions(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		const web = `{"name": "web", "check": {"ttl": "1h", "status": "passing"}}`
		d := serviceDefinitions(web, `{"name": "vault", "check": {"ttl": "1h", "status": "passing"}}`, `{"name": "payments", "token": "`+missingToken+`"}`)
		d.NodeMeta, d.Checks = map[string]string{"rack": "1"}, []json.RawMessage{[]byte(`{"id": "disk", "status": "passing"}`)}
		c, n := startWithTokens(t, node.ACLConfig{RegistrationToken: appToken}, d)
		a := c.Node("a")
		c.createServiceToken(a, appToken, "web") // after the start: the nodes retry
		c.awaitInstances("web", "a", "n")
		for _, at := range []endpoint{a, n} {
			c.awaitResponse(at, "/_status/stores"+asRoot, `service \"vault\", with acl.tokens.config_file_service_registration: Permission denied`)
			c.awaitResponse(at, "/_status/stores"+asRoot, `service \"payments\", with the token of its definition: ACL not found`)
		}
		c.awaitResponse(a, "/_status/cluster"+asRoot, `service \"vault\" on n: Permission denied`)
		c.awaitResponse(a, "/v1/health/node/n"+asRoot, `"disk"`)
		c.awaitResponse(a, "/v1/catalog/node/n"+asRoot, `"rack"`)
		c.awaitInstances("vault")
		c.awaitInstances("payments")

		c.createServiceToken(a, vaultToken, "vault")
		d = serviceDefinitions(web, `{"name": "vault", "token": "`+vaultToken+`", "check": {"ttl": "1h", "status": "passing"}}`)
		for _, err := range []error{a.SetDefinitions(t.Context(), d), n.SetDefinitions(t.Context(), d)} {
			if err != nil {
				t.Fatal(err)
			}
		}
		c.awaitInstances("vault", "a", "n")
		time.Sleep(time.Minute) // virtual: the server forgets its refusals
		c.awaitNoProblem(a, "services_not_synced")
		c.awaitNoProblem(n, "services_not_synced")
	})
}

// An instance outlives its token, as a workload outlives its login. It can still fail and leave, but recovers only with a valid token.
func TestTokenOfRegistrationIsDeleted(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c, n := startWithTokens(t, node.ACLConfig{}, node.Definitions{})
		accessor := c.createServiceToken(c.Node("a"), appToken, "web")
		c.createServiceToken(c.Node("a"), vaultToken, "web")
		const service = `{"Name": "web", "Checks": [{"ID": "ttl", "TTL": "1h", "Status": "passing"}, {"ID": "alias", "AliasService": "target"}]}`
		const target = `{"ID": "target", "Name": "web-sidecar-proxy", "Check": {"ID": "target", "TTL": "1h", "Status": "passing"}}`
		each := func(request, body string) {
			t.Helper()
			for _, at := range []endpoint{c.Node("a"), n} {
				c.expectResponse(at, request, body, http.StatusOK, "")
			}
		}
		c.awaitResponse(n, "/v1/health/node/n"+asRoot, "serfHealth")
		each("PUT /v1/agent/service/register"+asRoot, target)
		each("PUT /v1/agent/service/register?token="+appToken, service)
		c.awaitInstances("web", "a", "n")

		c.Stop("a")
		c.Start("a")
		c.awaitResponse(n, "/v1/health/node/n"+asRoot, "serfHealth")
		each("PUT /v1/agent/check/fail/target"+asRoot, "")
		c.awaitInstances("web")
		each("PUT /v1/agent/check/pass/target"+asRoot, "")
		c.awaitInstances("web", "a", "n")

		c.expectResponse(n, "DELETE /v1/acl/token/"+accessor+asRoot, "", http.StatusOK, "")
		time.Sleep(2 * time.Minute) // virtual: a full comparison and an audit
		c.awaitInstances("web", "a", "n")
		for _, at := range []endpoint{c.Node("a"), n} {
			c.expectResponse(at, "GET /_status/stores"+asRoot, "", http.StatusOK, `service \"web\", with the token of its registration: ACL not found`)
		}
		for _, change := range [][2]string{{"check/fail/ttl?", "check/pass/ttl?"}, {"service/maintenance/web?enable=true&", "service/maintenance/web?enable=false&"}} {
			each("PUT /v1/agent/"+change[0]+"token="+vaultToken, "")
			c.awaitInstances("web")
			each("PUT /v1/agent/"+change[1]+"token="+vaultToken, "")
			c.awaitInstances("web", "a", "n")
		}
		each("PUT /v1/agent/check/fail/target"+asRoot, "")
		c.awaitInstances("web")
		each("PUT /v1/agent/check/pass/target"+asRoot, "")
		time.Sleep(time.Minute) // virtual: all retries are refused
		c.awaitInstances("web")

		each("PUT /v1/agent/service/register?token="+vaultToken, service)
		c.awaitInstances("web", "a", "n")
		c.awaitNoProblem(n, "services_not_synced")
		each("PUT /v1/agent/service/deregister/web"+asRoot, "")
		c.awaitInstances("web")
	})
}

// A client node that has no token sends none with its own requests.
func TestNodeWithoutTokens(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		issue := ownCA(t)
		c := New(t, Options{Servers: 1, ID: clusterID, Configure: func(cfg *node.Config) {
			secured(issue)(cfg)
			withACLBlock(node.ACLConfig{InitialManagementToken: "root"})(cfg)
		}})
		a, old := c.Node("a"), credential{c: c, name: "n", certs: issue(clientNodeRole, "n")}
		enforce := func(value string) {
			t.Helper()
			if err := c.apiClientWithToken("root", "a").SetSettings(t.Context(), map[string]*string{settings.EnforceAgentTokens: &value}); err != nil {
				t.Fatal(err)
			}
		}
		reports := func(status string) bool {
			return old.puts("/v1/catalog/register", fmt.Sprintf(`{"Node": "n", "SkipNodeUpdate": true, "Check": {"Name": "c", "ServiceID": "new", "Status": %q}}`, status))
		}
		c.awaitResponse(a, "/v1/acl/token/self"+asRoot, "Initial Management")
		if old.registers("n", "vault") {
			t.Error("a new cluster accepts a service without a token")
		}
		enforce("false")
		if !old.registers("n", "vault") || !reports(api.HealthPassing) {
			t.Error("a cluster that does not enforce tokens refuses a service")
		}
		if old.puts("/v1/agent/service/register", `{"Name": "vault"}`) {
			t.Error("a client node has registered a service with the server")
		}
		enforce("true")
		c.awaitInstances("vault", "n")
		if !reports(api.HealthCritical) {
			t.Error("the node cannot report a failure")
		}
		if reports(api.HealthPassing) || old.puts("/v1/catalog/deregister", `{"Node": "n", "CheckID": "c"}`) ||
			old.puts("/v1/txn", `[{"Check": {"Verb": "delete", "Check": {"Node": "n", "CheckID": "c"}}}]`) {
			t.Error("the instance has recovered without a token")
		}
		c.awaitInstances("vault")
	})
}

// After a restore, nodes register their services again if the tokens still exist.
func TestRestoreWithServiceTokens(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c, n := startWithTokens(t, node.ACLConfig{}, node.Definitions{})
		a := c.Node("a")
		c.createServiceToken(a, appToken, "web")
		c.awaitResponse(n, "/v1/health/node/n"+asRoot, "serfHealth")
		archive := c.expectResponse(a, "GET /v1/snapshot"+asRoot, "", http.StatusOK, "")
		c.createServiceToken(a, vaultToken, "vault")
		for _, at := range []endpoint{a, n} {
			for name, token := range map[string]string{"web": appToken, "vault": vaultToken} {
				c.expectResponse(at, "PUT /v1/agent/service/register?token="+token, fmt.Sprintf(`{"Name": %q, "Check": {"TTL": "1h", "Status": "passing"}}`, name), http.StatusOK, "")
			}
		}

		c.expectResponse(a, "PUT /v1/snapshot"+asRoot, archive, http.StatusOK, "")
		c.awaitInstances("web", "a", "n")
		for _, at := range []endpoint{a, n} {
			c.awaitResponse(at, "/_status/stores"+asRoot, `service \"vault\", with the token of its registration: ACL not found`)
		}
		c.awaitInstances("vault")

		c.createServiceToken(a, vaultToken, "vault")
		c.awaitInstances("vault", "a", "n")
	})
}
