// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package consul

import (
	"regexp"
	"slices"
)

// A knownDifference matches differences by regular expressions; an empty one matches everything.
type knownDifference struct {
	// what summarizes its entry in docs/reference/consul-differences.md.
	what                          string
	request, at, consul, holdfast string
}

// emptyJSON matches a value without content, or an object whose fields have none.
const (
	emptyValue = `(null|""|0|"0s"|false|\[\]|\{\})`
	emptyJSON  = `^(` + emptyValue + `|\{("\w+":` + emptyValue + `,?)+\})$`
)

var knownDifferences = []knownDifference{
	{what: "Empty fields, such as those of the mesh, may be absent", at: `^\.`, consul: emptyJSON, holdfast: `^(null|\[\]|\{\})$`},
	{what: "omit the query metadata", request: `/v1/txn|/explain|/execute`, at: `^\.(ConsistencyLevel|KnownLeader|Index|ResultsFilteredByACLs)$`},
	{what: "`ContentHash` and the texts of errors differ", at: `^\.(ContentHash|Errors\.What)$`},
	{what: "return 4xx instead of 500", at: "status", consul: "^500", holdfast: "^4"},
	{what: "may return 404 instead of 403", request: "^GET", at: "status", consul: "^403", holdfast: "^404"},
	{what: "both invalid and denied", request: "/session/create", at: "status", consul: "^403", holdfast: "^500"},
	{what: "`node-meta` matches only readable nodes", request: `/catalog/services\?node-meta`, at: `^\.[a-z]+$`},
	{what: "checks the names of services, not their IDs", request: `^GET /v1/catalog/node/`, at: `^\.Services\.[a-z]+-2$`, consul: "^null$"},
	{what: "returns 404 from a node", request: "/agent/service/deregister/", at: "status", consul: "^200", holdfast: "^404"},
	{what: "and 200 from the catalog", request: "/catalog/deregister", at: "status", consul: "^500 Unknown", holdfast: "^200"},
	{what: "keeps the `LockIndex`", at: `\.LockIndex$`},
	{what: "has the current tags of its service", at: `(Checks|^|:[a-z-]+)\.ServiceTags$`, request: `/v1/(agent|health|query)`},
	{what: "always its `Type`", request: "/agent/health/", at: `\.Type$`, consul: `^""$`},
	{what: "the metadata `consul-version`", at: `Meta\.consul-version$`},
	{what: "NXDOMAIN for an unknown node", request: `^DNS .*\.node\..* SRV`, at: `^\.(Rcode|Additional)$`},
	{what: "NOERROR for a name that has other types", request: `^DNS \S+ A{1,4}\b`, at: `^\.Rcode$`, consul: "NXDOMAIN", holdfast: "NOERROR"},
	{what: "only records of the requested type", request: `^DNS .*\.node\..* AAAA`, at: `^\.Additional$`, holdfast: `^""$`},
	{what: "only records of the requested type", request: `^DNS .*(service|query|_tcp|_udp|_v2)\..* TXT`, at: `^\.Answer$`, holdfast: `^""$`},

	{what: "both invalid and denied", request: `/v1/(operator|agent)/`, at: "status", consul: "^400", holdfast: "^403"},
	{what: "Durations keep the spelling", at: `\.MaxTokenTTL$`, consul: "168h0m0s", holdfast: "168h"},
	{what: "Empty fields, such as those of the mesh, may be absent", at: `\.(Interval|Timeout)$`, consul: `^"0s"$`, holdfast: `^""$`},
	{what: "only the main fields of `DebugConfig`", request: "/v1/agent/self", at: `^\.(DebugConfig\.\w+|Coord|xDS)$`, holdfast: "^null$"},
	{what: "only the main fields of `DebugConfig`", request: "/v1/agent/self", at: `^\.(Stats\..*|DebugConfig\.ConnectEnabled)$`},
	{what: "tags that only Consul's agents read", at: `\.Tags\.(acls|bootstrap|ft_\w+|vsn_m..|wan_join_port)$`, holdfast: "^null$"},
	{what: "the tag `key_proof`", at: `\.Tags\.key_proof$`, consul: "^null$"},
	{what: "`/v1/agent/version` needs `read` on the agent", request: "^GET /v1/agent/version$", at: "status", consul: "^200", holdfast: "^403"},
	{what: "`/v1/acl/token/self` returns the anonymous token", request: "^GET /v1/acl/token/self$", at: "status", consul: "^403", holdfast: "^200.*Anonymous"},
	{what: "a logout returns 403", request: "^POST /v1/acl/logout$", at: "status", consul: "^401", holdfast: "^403"},
	{what: "hides `ServiceAccountJWT`", request: readerSecret, at: `\.ServiceAccountJWT$`, holdfast: "<hidden>"},
	{what: "Built-in policies and tokens have other texts", request: `^GET /v1/acl/(policies|policy/name/builtin|tokens )`, at: `^\.(Create|Modify)Index$`, holdfast: "^0$"},
	{what: "Built-in policies and tokens have other texts", request: `^GET /v1/acl/polic`, at: `^\.Description$`, consul: "built-in policy"},
	{what: "Built-in policies and tokens have other texts", request: `^GET /v1/acl/policy/name/builtin`, at: `^\.Rules$`},
	{what: "may lack `Hash` and `CreateTime`", request: `^GET /v1/acl/(tokens|token/self) `, at: `^\.(Hash|CreateTime)$`, holdfast: "^null$"},
	{what: "the anonymous token's is never hidden", at: `^\.SecretID$`, holdfast: `^"anonymous"$`},
	{what: "The texts of templates differ", request: "/v1/acl/templated-polic", at: `\.(Description|Schema|Template|Rules)$|^\.(ID|Name)$`},
	{what: "The texts of templates differ", request: appAccessor + `\?expanded`, at: `^\.ExpandedPolicies\.`}, // and with them their IDs and order
	{what: "`AgentACLDownPolicy` is `deny`", at: `^\.AgentACLDownPolicy$`},
}

// changedInConsul are the differences between Consul 1.7 and 1.21. Holdfast follows the later version.
var changedInConsul = []knownDifference{
	{request: "^GET /v1/acl/policies ", at: "^$", holdfast: "Grants all permissions"}, // it has no builtin/global-read-only
	{at: `^\.Description$`, consul: "Master Token"},
	{request: `keyring\?local-only`, at: "^$", consul: `"WAN":true`},
}

// isKnown reports whether a difference is expected. old means that Consul is older than 1.21.
func isKnown(d difference, old bool) bool {
	matches := func(pattern, text string) bool { return regexp.MustCompile(pattern).MatchString(text) }
	describes := func(k knownDifference) bool {
		return matches(k.at, d.at) && matches(k.request, d.request.String()) && matches(k.consul, d.consul) && matches(k.holdfast, d.holdfast)
	}
	return slices.ContainsFunc(knownDifferences, describes) || old && slices.ContainsFunc(changedInConsul, describes)
}
