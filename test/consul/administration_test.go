// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package consul

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// The tokens that the administrative requests create.
const (
	readerAccessor, readerSecret = "00000000-aaaa-4000-8000-000000000001", "00000000-5555-4000-8000-000000000001"
	appAccessor, appSecret       = "00000000-aaaa-4000-8000-000000000002", "00000000-5555-4000-8000-000000000002"
	unknownID                    = "00000000-2222-4000-8000-000000000000"
)

// varyingRE matches the fields whose values depend on the time, the ports or the build. Only their presence is compared.
var varyingRE = regexp.MustCompile(`\.(Hash|CreateTime|StableSince|LastContact|LastIndex|LastTerm|[A-Za-z]*Port|port|SerfPortLAN|SerfAdvertiseAddrLAN|DNSAddrs|Version|Revision|BuildDate|SHA|HumanVersion|build)$`)

// TestDifferentialAdministration sends the same requests for ACLs, operators and the agent to Consul and Holdfast. Each
// request is sent without a token, with a token that may only read, and with the management token.
func TestDifferentialAdministration(t *testing.T) {
	t.Parallel()
	old, config := isOldConsul(t), nodeIDConfig+agentACLConfig+fmt.Sprintf("encrypt = %q\n", gossipKey)
	pair := [2]*side{{server: startConsul(t, config), ids: map[string]string{}}, {server: startHoldfast(t, config), ids: map[string]string{}}}
	mustRun(t, t.TempDir(), "holdfast", "settings", "set", "-http-addr", pair[1].http, "acl.secret_storage", "readable")
	reader := binding("<reader>", put("/v1/acl/policy", fmt.Sprintf(`{"Name": "reader", "Rules": %q}`,
		`acl = "read" operator = "read" keyring = "read" agent_prefix "" { policy = "read" } node_prefix "" { policy = "read" }`)))
	for _, s := range pair {
		s.aliasServer(t)
		for _, r := range []request{reader, put("/v1/acl/token", fmt.Sprintf(`{"AccessorID": %q, "SecretID": %q, "Policies": [{"Name": "reader"}]}`, readerAccessor, readerSecret))} {
			r.token = rootToken
			s.send(t, r, rootToken, -1)
		}
		wait.Within(t, patience, "the server is healthy", func() bool {
			r, err := s.try(http.MethodGet, "/v1/operator/autopilot/health", rootToken, "")
			return err == nil && r.status == http.StatusOK && strings.Contains(r.body, `"n1"`)
		})
		if !old { // Consul's autopilot copies it from the catalog, every two seconds
			wait.Within(t, patience, "autopilot has the node's metadata", func() bool {
				r, err := s.try(http.MethodGet, "/v1/operator/autopilot/state", rootToken, "")
				return err == nil && strings.Contains(r.body, `"consul-network-segment"`)
			})
		}
	}
	requests := slices.Concat(aclRequests(t), operatorRequests(), agentRequests())
	if !old {
		requests = append(requests, recentRequests(t)...)
	}
	reported := map[string]bool{}
	for step, r := range requests {
		for _, r.token = range []string{"", readerSecret, rootToken} {
			for _, d := range compare(r, pair[0].send(t, r, rootToken, step), pair[1].send(t, r, rootToken, step)) {
				varies := varyingRE.MatchString(d.at) && d.holdfast != "null"
				if kind := fmt.Sprint(step, d.at); !varies && !isKnown(d, old) && !reported[kind] {
					reported[kind] = true
					t.Errorf("step %d: %v", step, d)
				}
			}
		}
	}
}

// aliasServer gives common names to the address and the raft ID of the server, and to the accessor of its management token.
func (s *side) aliasServer(t *testing.T) {
	t.Helper()
	var raft struct {
		Servers []struct{ ID, Address string }
	}
	if err := json.Unmarshal([]byte(s.must(t, http.MethodGet, "/v1/operator/raft/configuration", rootToken, "")), &raft); err != nil {
		t.Fatal(err)
	}
	s.aliases = append(s.aliases, raft.Servers[0].Address, "address", s.create(t, http.MethodGet, "/v1/acl/token/self", "").AccessorID, "root")
	for _, place := range []string{`"ID":%q`, `"Leader":%q`, `"Voters":[%q`, `"Servers":{%q`} { // Holdfast's raft ID equals the node's name
		s.aliases = append(s.aliases, fmt.Sprintf(place, raft.Servers[0].ID), fmt.Sprintf(place, nodeID))
	}
}

func binding(variable string, r request) request {
	r.binds = variable
	return r
}

func remove(path string) request { return request{method: http.MethodDelete, path: path} }

func post(path, body string) request { return request{method: http.MethodPost, path: path, body: body} }

func aclRequests(t *testing.T) []request {
	t.Helper()
	ca, err := os.ReadFile(consulCA(t))
	if err != nil {
		t.Fatal(err)
	}
	method := fmt.Sprintf(`"Name": "k8s", "Type": "kubernetes", "Config": {"Host": "https://127.0.0.1:1", "CACert": %q, "ServiceAccountJWT": %q}`, ca, serviceAccountJWT)
	token := fmt.Sprintf(`"AccessorID": %q, "SecretID": %q`, appAccessor, appSecret)
	return []request{
		put("/v1/acl/bootstrap", ""), get("/v1/acl/replication"),

		binding("<policy>", put("/v1/acl/policy", `{"Name": "app", "Description": "d", "Datacenters": ["dc1"], "Rules": "key_prefix \"app/\" { policy = \"read\" }"}`)),
		put("/v1/acl/policy", `{"Name": "app"}`), put("/v1/acl/policy", `{"Name": "two words"}`), put("/v1/acl/policy", `{"Name": "bad", "Rules": "key {"}`),
		put("/v1/acl/policy/<policy>", `{"Name": "app", "Rules": "operator = \"read\""}`), put("/v1/acl/policy/"+unknownID, `{"Name": "other"}`),
		get("/v1/acl/policy/<policy>"), get("/v1/acl/policy/" + unknownID), get("/v1/acl/policies"),
		remove("/v1/acl/policy/00000000-0000-0000-0000-000000000001"),

		binding("<role>", put("/v1/acl/role", `{"Name": "app", "Policies": [{"Name": "app"}], "ServiceIdentities": [{"ServiceName": "web", "Datacenters": ["dc1"]}]}`)),
		put("/v1/acl/role", `{"Name": "app"}`), put("/v1/acl/role", `{"Name": "bad", "Policies": [{"Name": "missing"}]}`),
		put("/v1/acl/role/<role>", `{"Name": "app", "Description": "d", "Policies": [{"ID": "<policy>"}]}`),
		get("/v1/acl/role/<role>"), get("/v1/acl/role/name/app"), get("/v1/acl/role/name/missing"), get("/v1/acl/roles"), get("/v1/acl/roles?policy=<reader>"),

		put("/v1/acl/token", `{`+token+`, "Local": true, "Roles": [{"Name": "app"}], "Policies": [{"Name": "app"}]}`),
		put("/v1/acl/token", `{`+token+`}`), put("/v1/acl/token", `{"SecretID": "short"}`), put("/v1/acl/token", `{"ExpirationTTL": "1s"}`), put("/v1/acl/token", `{"Roles": [{"Name": "missing"}]}`),
		put("/v1/acl/token/"+appAccessor, `{"Description": "d", "Local": true, "Roles": [{"ID": "<role>"}], "Policies": [{"ID": "<policy>"}], "ServiceIdentities": [{"ServiceName": "db"}]}`),
		put("/v1/acl/token/"+appAccessor, `{"Local": true, "SecretID": "`+unknownID+`"}`),
		get("/v1/acl/token/" + appAccessor), get("/v1/acl/token/" + unknownID), get("/v1/acl/token/self"),
		get("/v1/acl/tokens?role=<role>"), get("/v1/acl/tokens?policy=<policy>"),

		put("/v1/acl/auth-method", "{"+method+"}"), put("/v1/acl/auth-method", `{"Name": "bad", "Type": "unknown"}`),
		put("/v1/acl/auth-method/k8s", `{"Description": "d", `+method+"}"),
		get("/v1/acl/auth-method/k8s"), get("/v1/acl/auth-method/missing"), get("/v1/acl/auth-methods"),
		binding("<rule>", put("/v1/acl/binding-rule", `{"AuthMethod": "k8s", "Selector": "serviceaccount.name==a", "BindType": "role", "BindName": "app"}`)),
		put("/v1/acl/binding-rule", `{"AuthMethod": "missing", "BindType": "role", "BindName": "app"}`), put("/v1/acl/binding-rule", `{"AuthMethod": "k8s", "BindType": "unknown", "BindName": "app"}`),
		put("/v1/acl/binding-rule/<rule>", `{"AuthMethod": "k8s", "BindType": "service", "BindName": "${serviceaccount.name}"}`),
		get("/v1/acl/binding-rule/<rule>"), get("/v1/acl/binding-rules?authmethod=k8s"),
		post("/v1/acl/login", `{"AuthMethod": "missing", "BearerToken": "x"}`),

		// A deletion removes the links to the object, and what depends on it.
		remove("/v1/acl/auth-method/k8s"), get("/v1/acl/binding-rules"),
		remove("/v1/acl/policy/<policy>"), get("/v1/acl/role/<role>"),
		remove("/v1/acl/role/<role>"), get("/v1/acl/token/" + appAccessor),
		remove("/v1/acl/token/" + appAccessor), get("/v1/acl/token/" + appAccessor), remove("/v1/acl/token/00000000-0000-0000-0000-000000000002"),
	}
}

func operatorRequests() []request {
	const autopilot, keyring, key = "/v1/operator/autopilot/configuration", "/v1/operator/keyring", `{"Key": "ZmVkY2JhOTg3NjU0MzIxMA=="}`
	return []request{
		get("/v1/status/leader"), get("/v1/status/peers"), get("/v1/operator/raft/configuration"), get("/v1/operator/autopilot/health"),
		remove("/v1/operator/raft/peer"), remove("/v1/operator/raft/peer?id=nobody"),
		put(autopilot, `{"CleanupDeadServers": false, "LastContactThreshold": "200ms", "MaxTrailingLogs": 250, "MinQuorum": 3, "ServerStabilizationTime": "30s"}`),
		put(autopilot+"?cas=0", `{"LastContactThreshold": "1s"}`), put(autopilot, "{"), get(autopilot),
		put(keyring, key), post(keyring, `{"Key": "short"}`), post(keyring, key), put(keyring, key), {method: http.MethodDelete, path: keyring, body: key},
		{method: http.MethodDelete, path: keyring, body: `{"Key": "` + gossipKey + `"}`}, get(keyring + "?local-only=true"),
	}
}

func agentRequests() []request {
	return []request{
		get("/v1/agent/self"), get("/v1/agent/members"), get("/v1/agent/members?wan=1"), put("/v1/agent/reload", ""), get("/v1/agent/monitor?loglevel=loud"),
		put("/v1/agent/maintenance?enable=true&reason=r", ""), get("/v1/agent/checks"), put("/v1/agent/maintenance?enable=false", ""), put("/v1/agent/maintenance", ""),
		put("/v1/agent/check/register", `{"Name": "disk", "TTL": "1h", "Notes": "n"}`), put("/v1/agent/check/register", `{"Name": "bad"}`),
		put("/v1/agent/check/update/disk", `{"Status": "warning", "Output": "o"}`), put("/v1/agent/check/update/disk", `{"Status": "unknown"}`),
		get("/v1/agent/checks?filter=Status+%3D%3D+warning"), put("/v1/agent/check/deregister/disk", ""), get("/v1/agent/checks"),
		put("/v1/agent/token/replication", `{"Token": "`+readerSecret+`"}`), put("/v1/agent/token/unknown", `{"Token": "x"}`),
	}
}

// recentRequests use what Consul 1.7 lacks.
func recentRequests(t *testing.T) []request {
	t.Helper()
	method := fmt.Sprintf(`{"Name": "jwt", "Type": "jwt", "DisplayName": "d", "MaxTokenTTL": "168h", "Config": {"JWTValidationPubKeys": [%q], "ClaimMappings": {"sub": "name"}}}`, testca.NewIssuer(t).PublicKey())
	return []request{
		get("/v1/acl/policy/name/reader"), get("/v1/acl/policy/name/missing"), get("/v1/acl/policy/name/builtin%2Fglobal-read-only"), get("/v1/acl/policy/name/builtin%252Fglobal-read-only"),
		get("/v1/acl/templated-policies"), get("/v1/acl/templated-policy/name/builtin/service"), get("/v1/acl/templated-policy/name/missing"),
		post("/v1/acl/templated-policy/preview/builtin/node", `{"Name": "db1"}`),
		put("/v1/acl/token", fmt.Sprintf(`{"AccessorID": %q, "SecretID": %q, "ExpirationTime": "2099-01-01T00:00:00Z", "Policies": [{"Name": "reader"}],
			"NodeIdentities": [{"NodeName": "db1", "Datacenter": "dc1"}], "TemplatedPolicies": [{"TemplateName": "builtin/service", "TemplateVariables": {"Name": "web"}}]}`, appAccessor, appSecret)),
		put("/v1/acl/token", `{"TemplatedPolicies": [{"TemplateName": "builtin/service"}]}`),
		get("/v1/acl/token/" + appAccessor + "?expanded=true"), get("/v1/acl/token/" + readerAccessor + "?expanded=true"),
		get("/v1/acl/tokens?servicename=web"), get("/v1/acl/tokens"),
		put("/v1/acl/auth-method", method), get("/v1/acl/auth-methods"),
		binding("<rule>", put("/v1/acl/binding-rule", `{"AuthMethod": "jwt", "BindType": "templated-policy", "BindName": "builtin/service", "BindVars": {"Name": "${value.name}"}}`)),
		post("/v1/acl/login", `{"AuthMethod": "jwt", "BearerToken": "x"}`), post("/v1/acl/logout", ""),
		get("/v1/operator/autopilot/state"), get("/v1/operator/usage"), post("/v1/operator/raft/transfer-leader", ""),
		get("/v1/agent/version"), put("/v1/agent/force-leave/nobody", ""),
	}
}
