// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package reference

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
)

// An endpoint is a Consul endpoint with the methods that Consul supports. For a partly supported endpoint, lacks
// describes the difference.
type endpoint struct{ path, methods, lacks string }

// consulAPI lists the endpoints of Consul's Community Edition by chapter. The router determines which of them are
// served.
var consulAPI = []struct {
	chapter   string
	endpoints []endpoint
}{
	{"Keys, sessions and transactions", []endpoint{
		{"/v1/kv/KEY", "GET PUT DELETE", ""},
		{"/v1/session/create", "PUT", ""},
		{"/v1/session/destroy/ID", "PUT", ""},
		{"/v1/session/info/ID", "GET", ""},
		{"/v1/session/node/NODE", "GET", ""},
		{"/v1/session/list", "GET", ""},
		{"/v1/session/renew/ID", "PUT", ""},
		{"/v1/txn", "PUT", ""},
		{"/v1/snapshot", "GET PUT", "a different archive format"},
	}},
	{"Agent", []endpoint{
		{"/v1/agent/self", "GET", "the main fields of `DebugConfig`; no `Coord` and `xDS`"},
		{"/v1/agent/members", "GET", ""},
		{"/v1/agent/version", "GET", ""},
		{"/v1/agent/host", "GET", "the main fields"},
		{"/v1/agent/metrics", "GET", "[different names](metrics.md)"},
		{"/v1/agent/metrics/stream", "GET", ""},
		{"/v1/agent/monitor", "GET", ""},
		{"/v1/agent/reload", "PUT", ""},
		{"/v1/agent/join/ADDRESS", "PUT", ""},
		{"/v1/agent/leave", "PUT", ""},
		{"/v1/agent/force-leave/NODE", "PUT", ""},
		{"/v1/agent/maintenance", "PUT", ""},
		{"/v1/agent/token/TYPE", "PUT", ""},
		{"/v1/agent/checks", "GET", ""},
		{"/v1/agent/check/register", "PUT", "no Docker or OS service checks"},
		{"/v1/agent/check/deregister/ID", "PUT", ""},
		{"/v1/agent/check/pass/ID", "PUT", ""},
		{"/v1/agent/check/warn/ID", "PUT", ""},
		{"/v1/agent/check/fail/ID", "PUT", ""},
		{"/v1/agent/check/update/ID", "PUT", ""},
		{"/v1/agent/services", "GET", ""},
		{"/v1/agent/service/ID", "GET", ""},
		{"/v1/agent/service/register", "PUT", "no mesh services; no Docker or OS service checks"},
		{"/v1/agent/service/deregister/ID", "PUT", ""},
		{"/v1/agent/service/maintenance/ID", "PUT", ""},
		{"/v1/agent/health/service/id/ID", "GET", ""},
		{"/v1/agent/health/service/name/NAME", "GET", ""},
		{"/v1/agent/connect/authorize", "POST", ""},
		{"/v1/agent/connect/ca/roots", "GET", ""},
		{"/v1/agent/connect/ca/leaf/SERVICE", "GET", ""},
	}},
	{"Catalog and health", []endpoint{
		{"/v1/catalog/datacenters", "GET", ""},
		{"/v1/catalog/nodes", "GET", ""},
		{"/v1/catalog/node/NODE", "GET", ""},
		{"/v1/catalog/node-services/NODE", "GET", ""},
		{"/v1/catalog/services", "GET", ""},
		{"/v1/catalog/service/NAME", "GET", ""},
		{"/v1/catalog/connect/SERVICE", "GET", ""},
		{"/v1/catalog/gateway-services/GATEWAY", "GET", ""},
		{"/v1/catalog/register", "PUT", ""},
		{"/v1/catalog/deregister", "PUT", ""},
		{"/v1/health/node/NODE", "GET", ""},
		{"/v1/health/checks/NAME", "GET", ""},
		{"/v1/health/state/STATE", "GET", ""},
		{"/v1/health/service/NAME", "GET", ""},
		{"/v1/health/connect/SERVICE", "GET", ""},
		{"/v1/health/ingress/SERVICE", "GET", ""},
		{"/v1/coordinate/datacenters", "GET", ""},
		{"/v1/coordinate/nodes", "GET", ""},
		{"/v1/coordinate/node/NODE", "GET", ""},
		{"/v1/coordinate/update", "PUT", ""},
		{"/v1/event/fire/NAME", "PUT", ""},
		{"/v1/event/list", "GET", ""},
		{"/v1/query", "GET POST", ""},
		{"/v1/query/ID", "GET PUT DELETE", ""},
		{"/v1/query/ID/execute", "GET", ""},
		{"/v1/query/ID/explain", "GET", ""},
	}},
	{"Operators", []endpoint{
		{"/v1/status/leader", "GET", ""},
		{"/v1/status/peers", "GET", ""},
		{"/v1/operator/autopilot/configuration", "GET PUT", "`MinQuorum` cannot be changed"},
		{"/v1/operator/autopilot/health", "GET", ""},
		{"/v1/operator/autopilot/state", "GET", ""},
		{"/v1/operator/raft/configuration", "GET", ""},
		{"/v1/operator/raft/peer", "DELETE", ""},
		{"/v1/operator/raft/transfer-leader", "POST", ""},
		{"/v1/operator/keyring", "GET POST PUT DELETE", ""},
		{"/v1/operator/usage", "GET", ""},
	}},
	{"ACLs", []endpoint{
		{"/v1/acl/bootstrap", "PUT", ""},
		{"/v1/acl/replication", "GET", ""},
		{"/v1/acl/login", "POST", ""},
		{"/v1/acl/logout", "POST", ""},
		{"/v1/acl/tokens", "GET", ""},
		{"/v1/acl/token", "PUT", ""},
		{"/v1/acl/token/ID", "GET PUT DELETE", ""},
		{"/v1/acl/token/self", "GET", ""},
		{"/v1/acl/token/ID/clone", "PUT", ""},
		{"/v1/acl/policies", "GET", ""},
		{"/v1/acl/policy", "PUT", ""},
		{"/v1/acl/policy/ID", "GET PUT DELETE", ""},
		{"/v1/acl/policy/name/NAME", "GET", ""},
		{"/v1/acl/roles", "GET", ""},
		{"/v1/acl/role", "PUT", ""},
		{"/v1/acl/role/ID", "GET PUT DELETE", ""},
		{"/v1/acl/role/name/NAME", "GET", ""},
		{"/v1/acl/auth-methods", "GET", ""},
		{"/v1/acl/auth-method", "PUT", "types `jwt` and `kubernetes`"},
		{"/v1/acl/auth-method/NAME", "GET PUT DELETE", ""},
		{"/v1/acl/binding-rules", "GET", ""},
		{"/v1/acl/binding-rule", "PUT", ""},
		{"/v1/acl/binding-rule/ID", "GET PUT DELETE", ""},
		{"/v1/acl/templated-policies", "GET", ""},
		{"/v1/acl/templated-policy/name/NAME", "GET", ""},
		{"/v1/acl/templated-policy/preview/NAME", "POST", ""},
	}},
	{"Service mesh and peering", []endpoint{
		{"/v1/config", "PUT", ""},
		{"/v1/config/KIND", "GET", ""},
		{"/v1/config/KIND/NAME", "GET DELETE", ""},
		{"/v1/connect/ca/roots", "GET", ""},
		{"/v1/connect/ca/configuration", "GET PUT", ""},
		{"/v1/connect/intentions", "GET POST", ""},
		{"/v1/connect/intentions/ID", "GET PUT DELETE", ""},
		{"/v1/connect/intentions/exact", "GET PUT DELETE", ""},
		{"/v1/connect/intentions/check", "GET", ""},
		{"/v1/connect/intentions/match", "GET", ""},
		{"/v1/discovery-chain/SERVICE", "GET POST", ""},
		{"/v1/exported-services", "GET", ""},
		{"/v1/imported-services", "GET", ""},
		{"/v1/peerings", "GET", ""},
		{"/v1/peering/token", "POST", ""},
		{"/v1/peering/establish", "POST", ""},
		{"/v1/peering/NAME", "GET DELETE", ""},
	}},
}

// ours are the endpoints below /v1 that Consul does not have.
var ours = map[string]bool{"/v1/kv-history/": true, "/v1/kv-restore/": true, "/v1/kv-undo/": true, "/v1/kv-edit/": true, "/v1/agent/drain": true, "/v1/agent/findings": true, "/v1/agent/diagnostics": true, "/v1/operator/diagnostics/": true, "/v1/agent/usage": true, "/v1/operator/events": true, "/v1/operator/usage/servers": true, "/v1/operator/level": true, "/v1/operator/settings": true, "/v1/operator/setup": true, "/v1/operator/setup/restore": true, "/v1/snapshot/backups": true, "/v1/snapshot/backups/": true,
	"/v1/operator/migration": true, "/v1/operator/migration/keys": true, "/v1/operator/migration/tables": true, "/v1/operator/migration/checksum": true,
	"/v1/operator/migration/check": true, "/v1/operator/migration/changes": true, "/v1/operator/migration/complete": true, "/v1/operator/migration/move": true,
	"/v1/agent/explain": true, "/v1/session/explain": true, "/v1/health/summary": true, "/v1/acl/revocations": true, "/v1/acl/revocation/": true,
}

// routed converts an endpoint's path to the router's form by cutting it at the first upper-case placeholder.
func routed(path string) string {
	before := ""
	for part := range strings.SplitAfterSeq(path, "/") {
		if part != "/" && part == strings.ToUpper(part) {
			return before
		}
		before += part
	}
	return path
}

// consulEndpoints renders which endpoints are served, according to the route table. It fails the test if a route is
// missing from consulAPI.
func consulEndpoints(t *testing.T) string {
	served, listed := map[string][]string{}, map[string]bool{}
	for _, r := range node.Routes() {
		if strings.HasPrefix(r.Path, "/v1/") && !ours[r.Path] {
			served[r.Path] = r.Methods
		}
	}
	var b strings.Builder
	for _, part := range consulAPI {
		var supported, missing []string
		for _, e := range part.endpoints {
			methods, here := served[routed(e.path)]
			listed[routed(e.path)] = true
			lacks := e.lacks
			for _, m := range strings.Fields(e.methods) {
				if here && !slices.Contains(methods, m) {
					lacks = strings.TrimPrefix(lacks+"; no "+m, "; ")
				}
			}
			item := fmt.Sprintf("- `%s %s`", strings.ReplaceAll(e.methods, " ", "|"), e.path)
			switch {
			case !here && lacks != "":
				t.Errorf("%s is listed as partly supported but is not served: %s", e.path, lacks)
			case !here:
				missing = append(missing, item)
			case lacks != "":
				supported = append(supported, item+", in part: "+lacks)
			default:
				supported = append(supported, item)
			}
		}
		fmt.Fprintf(&b, "## %s\n\n", part.chapter)
		if len(supported) > 0 {
			fmt.Fprintf(&b, "%s\n\n", strings.Join(supported, "\n"))
		}
		if len(missing) > 0 {
			fmt.Fprintf(&b, "**Not supported:**\n\n%s\n\n", strings.Join(missing, "\n"))
		}
	}
	for _, path := range slices.Sorted(maps.Keys(served)) {
		if !listed[path] {
			t.Errorf("the router has %s, and the list of Consul's endpoints does not", path)
		}
	}
	return b.String()
}
