// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs

package released

import (
	"fmt"
	"hash/crc32"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

// dataset names a set of rows, live and deleted, in every table. In its requests, "@" stands for the name.
type dataset string

func (s dataset) expand(text string) string { return strings.ReplaceAll(text, "@", string(s)) }

// uuid returns a fixed ID or secret for a purpose.
func (s dataset) uuid(purpose string) string {
	return fmt.Sprintf("%08x-0000-4000-8000-000000000000", crc32.ChecksumIEEE([]byte(string(s)+purpose)))
}

func (s dataset) write(t *testing.T, d *deployment) {
	t.Helper()
	p := d.servers[0]
	send := func(method, path, body string) { t.Helper(); p.must(t, method, s.expand(path), s.expand(body)) }
	create := func(method, path, body string) string { t.Helper(); return p.create(t, method, path, s.expand(body)) }

	for _, node := range []string{"@-db", "@-deleted"} {
		send("PUT", "/v1/catalog/register", `{"Node": "`+node+`", "Address": "192.0.2.1", "NodeMeta": {"rack": "1"}, "TaggedAddresses": {"wan": "192.0.2.2"},
			"Service": {"Service": "@-orders", "Port": 5432, "Tags": ["v2"], "Meta": {"version": "2"}, "Weights": {"Passing": 3, "Warning": 1}},
			"Check": {"CheckID": "up", "Name": "up", "ServiceID": "@-orders", "Status": "passing", "Output": "ok", "Notes": "external"}}`)
	}
	send("PUT", "/v1/catalog/deregister", `{"Node": "@-deleted"}`)

	for _, key := range []string{"value?flags=7", "value?partition=p2", "deleted", "tree/1", "tree/2"} {
		send("PUT", "/v1/kv/@/"+key, "@ "+key)
	}
	send("DELETE", "/v1/kv/@/deleted", "")
	send("DELETE", "/v1/kv/@/tree/?recurse", "")
	send("PUT", "/v1/txn", `[{"KV": {"Verb": "set", "Key": "@/txn/1", "Value": "AAH/"}}, {"KV": {"Verb": "set", "Key": "@/txn/2"}}, {"KV": {"Verb": "delete", "Key": "@/txn/2"}}]`)

	holder := create("PUT", "/v1/session/create", `{"Name": "@", "Node": "@-db", "TTL": "1h", "Behavior": "delete", "LockDelay": "20s", "NodeChecks": [], "ServiceChecks": [{"ID": "up"}]}`)
	send("PUT", "/v1/kv/@/lock?acquire="+holder, "held")
	destroyed := create("PUT", "/v1/session/create", `{"Node": "@-db", "NodeChecks": []}`)
	send("PUT", "/v1/kv/@/released?acquire="+destroyed, "released")
	send("PUT", "/v1/session/destroy/"+destroyed, "")

	send("POST", "/v1/query", `{"Name": "@", "Session": "`+holder+`", "Service": {"Service": "@-orders", "Tags": ["v2"], "OnlyPassing": true}, "DNS": {"TTL": "10s"}}`)
	send("POST", "/v1/query", `{"Name": "@-all-", "Template": {"Type": "name_prefix_match"}, "Service": {"Service": "@-${name.suffix}"}}`)
	send("DELETE", "/v1/query/"+create("POST", "/v1/query", `{"Name": "@-deleted", "Service": {"Service": "@-orders"}}`), "")

	send("PUT", "/v1/acl/policy", `{"Name": "@", "Description": "keys", "Rules": "key_prefix \"@/\" { policy = \"write\" }"}`)
	send("PUT", "/v1/acl/role", `{"Name": "@", "Policies": [{"Name": "@"}]}`)
	for _, token := range []string{"valid", "revoked"} {
		send("PUT", "/v1/acl/token", fmt.Sprintf(`{"AccessorID": %q, "SecretID": %q, "Roles": [{"Name": "@"}], "ServiceIdentities": [{"ServiceName": "@-orders"}]}`, s.uuid(token+" accessor"), s.uuid(token)))
	}
	send("DELETE", "/v1/acl/token/"+s.uuid("revoked accessor"), "")

	if p.founder.level >= formatlevel.V7 {
		s.writeLogins(t, p)
		send("PUT", "/v1/acl/policy", `{"Name": "@-enroll", "Rules": "enroll_prefix \"web-\" { policy = \"write\" }"}`)
		send("PUT", "/v1/catalog/register", `{"Node": "@-cache", "Address": "192.0.2.4", "Locality": {"Region": "us-east4", "Zone": "us-east4-a"},
			"Service": {"Service": "@-cache", "Locality": {"Region": "us-east4"}, "Ports": [{"Name": "data", "Port": 6379, "Default": true}, {"Name": "metrics", "Port": 9121}]}}`)
	}
	if p.founder.level >= formatlevel.V11 {
		s.writeLevel11(t, p)
	}
	if p.founder.level >= formatlevel.V14 {
		s.writeLevel14(t, p)
	}
	if p.founder.level >= formatlevel.V16 {
		s.writeLevel16(t, p)
	}

	for _, node := range []*process{p, d.client} {
		node.must(t, "PUT", "/v1/agent/service/register", s.expand(`{"Name": "@-local", "Port": 80, "Tags": ["v1"], "Meta": {"version": "1"}, "Check": {"TTL": "1h"}}`))
	}
	s.waitLocalServices(t, p)
}

func (s dataset) waitLocalServices(t *testing.T, p *process) {
	t.Helper()
	cluster.Eventually(t, "node-local services in the catalog", func() error {
		if n := len(decode[[]any](t, p.must(t, "GET", s.expand("/v1/catalog/service/@-local"), ""))); n != 2 {
			return fmt.Errorf("%d of 2 instances", n)
		}
		return nil
	})
}

// read returns every replicated value of the dataset, one per line. Keys are read from the node's own replica.
func (s dataset) read(t *testing.T, p *process) (lines []string) {
	t.Helper()
	paths := []string{
		"/v1/kv/@/?recurse&stale", "/v1/kv/@/?recurse&stale&partition=p2", "/v1/kv/@/deleted?stale", "/v1/kv/@/tree/?recurse&stale",
		"/v1/session/node/@-db", "/v1/health/service/@-orders", "/v1/query/@/explain", "/v1/query/@-all-orders/explain", "/v1/query/@-deleted/explain",
		"/v1/acl/policy/name/@", "/v1/acl/role/name/@", "/v1/acl/token/" + s.uuid("valid accessor"),
	}
	if p.founder.level >= formatlevel.V7 {
		paths = slices.Concat(paths, loginPaths, []string{"/v1/acl/policy/name/@-enroll", "/v1/catalog/service/@-cache"})
	}
	if p.founder.level >= formatlevel.V11 {
		paths = append(paths, s.level11Paths()...)
	}
	if p.founder.level >= formatlevel.V14 {
		paths = append(paths, level14Paths...)
	}
	if p.founder.level >= formatlevel.V16 {
		paths = append(paths, level16Paths...)
	}
	for _, path := range paths {
		path = s.expand(path)
		r, err := p.as(t, managementToken, "GET", path, "")
		if err != nil && r.status != http.StatusNotFound {
			t.Fatal(err)
		}
		lines = append(lines, fmt.Sprint(path, ": status ", r.status))
		if strings.HasPrefix(path, "/v1/kv/") {
			lines = append(lines, path+": X-Consul-Index = "+r.index)
		}
		if err != nil {
			continue
		}
		if rows, ok := decode[any](t, r.body).([]any); ok {
			lines = append(lines, fmt.Sprint(path, ": rows ", len(rows)))
		}
		for _, v := range values(t, []byte(r.body)) {
			lines = append(lines, path+": "+v)
		}
	}
	return lines
}

// readLocal returns the values of the services that are registered with nodes.
func (s dataset) readLocal(t *testing.T, d *deployment) (lines []string) {
	t.Helper()
	for _, p := range []*process{d.servers[0], d.client} {
		for _, path := range []string{"/v1/agent/services", "/v1/agent/checks"} {
			for _, v := range values(t, []byte(p.must(t, "GET", path, ""))) {
				// The output of a TTL check depends on the age of the recording.
				if strings.Contains(v, s.expand("@-local.")) && !strings.Contains(v, ".Output = ") {
					lines = append(lines, p.name+" "+path+": "+v)
				}
			}
		}
	}
	return lines
}

// access is a request without a body, and the status that it must get.
type access struct {
	what, token, method, path string
	want                      int
}

func (s dataset) checkStatuses(t *testing.T, p *process, requests []access) {
	t.Helper()
	for _, c := range requests {
		if r, err := p.as(t, c.token, c.method, s.expand(c.path), ""); r.status != c.want {
			t.Errorf("%s, dataset %s, %s: status %d, want %d: %v", p.name, s, c.what, r.status, c.want, err)
		}
	}
}

// checkEnforced checks that the dataset's tokens and lock are in effect.
func (s dataset) checkEnforced(t *testing.T, p *process) {
	t.Helper()
	s.checkStatuses(t, p, []access{
		{"valid token", s.uuid("valid"), "GET", "/v1/kv/@/value", http.StatusOK},
		{"key outside the policy", s.uuid("valid"), "PUT", "/v1/kv/other", http.StatusForbidden},
		{"revoked token", s.uuid("revoked"), "GET", "/v1/kv/@/value", http.StatusForbidden},
		{"no token", "", "PUT", "/v1/kv/@/value", http.StatusForbidden},
		{"second bootstrap", "", "PUT", "/v1/acl/bootstrap", http.StatusForbidden},
	})
	if p.founder.level >= formatlevel.V7 {
		s.checkLogins(t, p)
	}
	if p.founder.level >= formatlevel.V11 {
		s.checkLevel11(t, p)
	}
	p.must(t, "PUT", "/v1/session/renew/"+s.holder(t, p), "")
	contender := p.create(t, "PUT", "/v1/session/create", s.expand(`{"Node": "@-db", "NodeChecks": []}`))
	if got := p.must(t, "PUT", s.expand("/v1/kv/@/lock?acquire=")+contender, ""); got != "false" {
		t.Errorf("%s, dataset %s: acquiring a held lock returned %s", p.name, s, got)
	}
	p.must(t, "PUT", "/v1/session/destroy/"+contender, "")
}

func (s dataset) holder(t *testing.T, p *process) string {
	t.Helper()
	return decode[[]struct{ Session string }](t, p.must(t, "GET", s.expand("/v1/kv/@/lock"), ""))[0].Session
}

// checkCascade fails the check of the lock holder's session, which must delete its key and its prepared query.
func (s dataset) checkCascade(t *testing.T, p *process) {
	t.Helper()
	p.must(t, "PUT", "/v1/txn", s.expand(`[{"Check": {"Verb": "set", "Check": {"Node": "@-db", "CheckID": "up", "ServiceID": "@-orders", "Status": "critical"}}}]`))
	for _, path := range []string{"/v1/kv/@/lock", "/v1/query/@/explain"} {
		if r, err := p.as(t, managementToken, "GET", s.expand(path), ""); r.status != http.StatusNotFound {
			t.Errorf("%s outlived its session: status %d, %v", s.expand(path), r.status, err)
		}
	}
	if p.founder.level >= formatlevel.V7 {
		s.checkLoginCascade(t, p)
	}
}

// respell converts a duration from the spelling of releases up to 0.6.0 to that of Consul.
var respell = strings.NewReplacer(`MaxTokenTTL = "48h"`, `MaxTokenTTL = "48h0m0s"`).Replace

// containsAll reports each line of want that got lacks.
func containsAll(t *testing.T, when string, got, want []string) {
	t.Helper()
	found := map[string]bool{}
	for _, line := range got {
		found[respell(line)] = true
	}
	for _, line := range want {
		if !found[respell(line)] {
			t.Errorf("%s: missing or changed: %s", when, line)
		}
	}
}

// advanceIndexes updates the X-Consul-Index lines of want from got, and fails if an index has decreased.
func advanceIndexes(t *testing.T, want, got []string) {
	t.Helper()
	const header = ": X-Consul-Index = "
	for _, line := range got {
		path, index, ok := strings.Cut(line, header)
		for i := range want {
			if old, same := strings.CutPrefix(want[i], path+header); ok && same {
				if decode[uint64](t, index) < decode[uint64](t, old) {
					t.Errorf("%s: the index decreased from %s to %s", path, old, index)
				}
				want[i] = line
			}
		}
	}
}
