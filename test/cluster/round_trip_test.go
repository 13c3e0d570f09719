// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
)

// A roundTrip reads an object, and writes it back. Paths omit /v1/, and $ID is the ID of the object that was created last.
type roundTrip struct {
	create, body string // optional
	read, field  string // field is the object's place in the response; of a list, the first element is used
	write        string
	around       string // the body, with %s for the object's fields; just the object by default
}

var roundTrips = []roundTrip{
	{create: "PUT acl/policy", body: `{"Name": "p", "Rules": "acl = \"read\"", "Datacenters": ["dc1"]}`, read: "acl/policy/$ID", write: "acl/policy/$ID"},
	{
		create: "PUT acl/role", body: `{"Name": "r", "Policies": [{"Name": "p"}], "TemplatedPolicies": [{"TemplateName": "builtin/dns"}]}`,
		read: "acl/role/$ID", write: "acl/role/$ID",
	},
	{
		create: "PUT acl/token", body: `{"Roles": [{"Name": "r"}], "ServiceIdentities": [{"ServiceName": "web"}], "ExpirationTTL": "1h", "Local": true}`,
		read: "acl/token/$ID", write: "acl/token/$ID",
	},
	{read: "acl/token/$ID?expanded=true", write: "acl/token/$ID"},
	{read: "acl/token/$ID", write: "acl/token/$ID/clone"},
	{create: "PUT acl/auth-method", body: `{"Name": "m", "Type": "jwt", "MaxTokenTTL": "30m80s", "Config": $JWT}`, read: "acl/auth-method/m", write: "acl/auth-method/m"},
	{create: "PUT acl/binding-rule", body: `{"AuthMethod": "m", "BindType": "role", "BindName": "r"}`, read: "acl/binding-rule/$ID", write: "acl/binding-rule/$ID"},
	{
		create: "PUT agent/service/register", body: `{"Name": "web", "Address": "127.0.0.9", "Port": 80, "Tags": ["v1"], "Meta": {"a": "b"}}`,
		read: "agent/service/web", write: "agent/service/register", around: `{"Name": "web", %s}`,
	},
	{read: "agent/services", field: "web", write: "agent/service/register", around: `{"Name": "web", %s}`},
	{
		create: "PUT agent/check/register", body: `{"ID": "c", "Name": "alive", "ServiceID": "web", "TTL": "1h", "Notes": "n"}`,
		read: "agent/checks", field: "c", write: "agent/check/register", around: `{"TTL": "1h", %s}`,
	},
	{read: "agent/checks", field: "c", write: "agent/check/update/c"},
	{
		create: "PUT catalog/register",
		body: `{"Node": "ext", "Address": "127.0.0.9", "NodeMeta": {"rack": "1"}, "Service": {"Service": "db", "Port": 1},
			"Check": {"Name": "up", "ServiceID": "db", "Definition": {"TCP": "127.0.0.9:1", "Interval": "90s"}}}`,
		read: "catalog/node/ext", field: "Node", write: "catalog/register",
	},
	{read: "catalog/node/ext", field: "Node", write: "txn", around: `[{"Node": {"Verb": "cas", "Node": {%s}}}]`},
	{read: "health/service/db", field: "Service", write: "catalog/register", around: `{"Node": "ext", "SkipNodeUpdate": true, "Service": {%s}}`},
	{read: "health/service/db", field: "Service", write: "txn", around: `[{"Service": {"Verb": "cas", "Node": "ext", "Service": {%s}}}]`},
	{read: "health/checks/db", write: "catalog/register", around: `{"Node": "ext", "SkipNodeUpdate": true, "Check": {%s}}`},
	{read: "health/checks/db", write: "txn", around: `[{"Check": {"Verb": "cas", "Check": {%s}}}]`},
	{
		create: "PUT coordinate/update", body: `{"Node": "ext", "Coord": {"Vec": [0, 0, 0, 0, 0, 0, 0, 1], "Error": 1, "Height": 0.1}}`,
		read: "coordinate/node/ext", write: "coordinate/update",
	},
	{create: "PUT kv/k?flags=7", body: "v", read: "kv/k", write: "txn", around: `[{"KV": {"Verb": "set", %s}}]`},
	{create: "PUT session/create", body: `{"Node": "ext", "NodeChecks": [], "TTL": "1h"}`, read: "session/info/$ID", write: "session/create"},
	{create: "POST query", body: `{"Name": "q", "Service": {"Service": "db"}, "DNS": {"TTL": "90s"}}`, read: "query/$ID", write: "query/$ID"},
	{read: "operator/autopilot/configuration", write: "operator/autopilot/configuration"},
	{read: "operator/settings", write: "operator/settings"},
}

// commandRoutes take no JSON object that a response has.
var commandRoutes = strings.Fields(`acl/bootstrap acl/login acl/logout acl/templated-policy/preview/ agent/check/deregister/
	agent/check/fail/ agent/check/pass/ agent/check/warn/ agent/drain agent/findings agent/force-leave/ agent/join/ agent/leave agent/maintenance
	agent/reload agent/service/deregister/ agent/service/maintenance/ agent/token/ catalog/deregister event/fire/ kv/ kv-edit/ kv-restore/ kv-undo/
	operator/keyring operator/level operator/migration operator/migration/changes operator/migration/check operator/migration/complete
	operator/migration/move operator/raft/transfer-leader operator/setup operator/setup/restore session/destroy/ session/renew/ snapshot
	snapshot/backups`)

func TestEveryWriteHasARoundTrip(t *testing.T) {
	table, err := os.ReadFile("../../engine/internal/endpoint/routes/testdata/routes.golden")
	routes := regexp.MustCompile(`(?m)^(?:PUT|POST) \S+ route=/v1/(\S+)`).FindAllStringSubmatch(string(table), -1)
	if len(routes) < len(commandRoutes) {
		t.Fatalf("%d routes, error %v", len(routes), err)
	}
	for _, route := range routes {
		tested := slices.ContainsFunc(roundTrips, func(trip roundTrip) bool { return strings.HasPrefix(trip.write, route[1]) })
		if !tested && !slices.Contains(commandRoutes, route[1]) {
			t.Errorf("add %s to roundTrips or commandRoutes", route[1])
		}
	}
}

// objectIn returns an object of a response, without its braces.
func objectIn(t *testing.T, response, field string) string {
	t.Helper()
	var list []json.RawMessage
	if json.Unmarshal([]byte(response), &list) == nil && len(list) > 0 {
		response = string(list[0])
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal([]byte(response), &fields); err != nil || len(fields) == 0 {
		t.Fatalf("%q is not an object: %v", response, err)
	}
	if field != "" {
		return objectIn(t, string(fields[field]), "")
	}
	response = strings.TrimSpace(response)
	return response[1 : len(response)-1]
}

// A client may send back whatever it has read, which then stays as it is.
func TestResponsesCanBeSentBack(t *testing.T) {
	t.Parallel()
	createdID := regexp.MustCompile(`^\{"(?:Accessor)?ID":"([^"]+)"`)
	volatile := regexp.MustCompile(`"(ModifyIndex|index|StatusChangedAt)":[^,}]+`)
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: func(cfg *node.Config) {
			gossiping(cfg)
			withACLBlock(node.ACLConfig{InitialManagementToken: "root", DefaultToken: "root"})(cfg)
		}})
		server := c.Node(c.Leader("default"))
		c.awaitResponse(server, "/v1/acl/tokens", "Initial Management")
		id, jwt := "", string(testca.NewIssuer(t).Config(nil))
		send := func(request, body string) string {
			method, path, _ := strings.Cut(strings.ReplaceAll(request, "$ID", id), " ")
			status, text := c.request(server, method, "/v1/"+path, body)
			if status != http.StatusOK {
				t.Errorf("%s with %s: %d %s", request, body, status, text)
			}
			return text
		}
		for _, trip := range roundTrips {
			if trip.create != "" {
				created := send(trip.create, strings.ReplaceAll(trip.body, "$JWT", jwt))
				if m := createdID.FindStringSubmatch(created); m != nil {
					id = m[1]
				}
			}
			before := send("GET "+trip.read, "")
			send("PUT "+trip.write, fmt.Sprintf(cmp.Or(trip.around, "{%s}"), objectIn(t, before, trip.field)))
			after := send("GET "+trip.read, "")
			if volatile.ReplaceAllString(after, "") != volatile.ReplaceAllString(before, "") {
				t.Errorf("%s has changed %s from\n%s to\n%s", trip.write, trip.read, before, after)
			}
		}
		c.expectResponse(server, "PUT /v1/txn", `[{"KV": {"Verb": "cas", "Key": "deleted", "ModifyIndex": 5}}]`, http.StatusBadRequest, "no Index")
		c.expectResponse(server, "GET /v1/acl/auth-method/m", "", http.StatusOK, `"31m20s"`)
		c.expectResponse(server, "GET /v1/acl/auth-methods", "", http.StatusOK, `"31m20s"`)
		c.expectResponse(server, "GET /v1/health/service/db?filter=Service.Meta+is+empty", "", http.StatusOK, `"Meta":null`)
	})
}
