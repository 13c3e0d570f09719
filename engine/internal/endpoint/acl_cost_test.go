// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package endpoint_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
)

// policyWithRules returns the body of a request for a policy that may read the key k, and n other folders.
func policyWithRules(name string, n int) string {
	var b strings.Builder
	b.WriteString(`key "k" { policy = "read" }`)
	for i := range n {
		fmt.Fprintf(&b, "\nkey_prefix \"teams/app-%05d/\" { policy = \"read\" }", i)
	}
	return fmt.Sprintf(`{"Name": %q, "Rules": %q}`, name, b.String())
}

// aclOperations returns operations whose responses do not depend on the number of unrelated objects, or of rules in their policy.
func aclOperations(t *testing.T, unrelated, rules int) map[string]func() {
	g, issuer := startGuarded(t, "deny"), testca.NewIssuer(t)
	for _, method := range []string{"own", "other"} {
		g.do("PUT /v1/acl/auth-method", fmt.Sprintf(`{"Name": %q, "Type": "jwt", "Config": %s}`, method, issuer.Config(nil)))
	}
	for i := range unrelated {
		g.do("PUT /v1/acl/policy", policyWithRules(fmt.Sprint("p", i), 0))
		g.do("PUT /v1/acl/role", fmt.Sprintf(`{"Name": "r%d", "Policies": [{"Name": "p%[1]d"}]}`, i))
		g.do("PUT /v1/acl/token", fmt.Sprintf(`{"Policies": [{"Name": "p%d"}], "Roles": [{"Name": "r%[1]d"}], "ServiceIdentities": [{"ServiceName": "s%[1]d"}]}`, i))
		g.do("PUT /v1/acl/binding-rule", `{"AuthMethod": "other", "BindType": "service", "BindName": "other"}`)
	}
	policy := g.create("PUT /v1/acl/policy", policyWithRules("own", rules))
	role := g.create("PUT /v1/acl/role", `{"Name": "own", "Policies": [{"Name": "own"}]}`)
	g.do("PUT /v1/acl/binding-rule", `{"AuthMethod": "own", "BindType": "policy", "BindName": "own"}`)
	g.do("PUT /v1/kv/k", "value")
	const links = `{"Policies": [{"Name": "own"}], "Roles": [{"Name": "own"}], "ServiceIdentities": [{"ServiceName": "own"}]}`
	token := g.made("PUT /v1/acl/token", g.first, links)
	login := fmt.Sprintf(`{"AuthMethod": "own", "BearerToken": %q}`, issuer.Sign(nil))
	loggedIn := g.made("POST /v1/acl/login", "", login)

	reads := func(path, secret, text string) func() {
		return func() { g.wants("GET /v1/acl/"+path, secret, "", http.StatusOK, text) }
	}
	return map[string]func(){
		"tokens of a policy":  reads("tokens?policy="+policy, g.first, token.AccessorID),
		"tokens of a role":    reads("tokens?role="+role, g.first, token.AccessorID),
		"tokens of a service": reads("tokens?servicename=own", g.first, token.AccessorID),
		"tokens of a method":  reads("tokens?authmethod=own", g.first, loggedIn.AccessorID),
		"roles of a policy":   reads("roles?policy="+policy, g.first, role),
		"rules of a method":   reads("binding-rules?authmethod=own", g.first, "BindName"),
		"a role by name":      reads("role/name/own", g.first, policy),
		"a token":             reads("token/"+token.AccessorID, g.first, policy),
		"the own token":       reads("token/self", token.SecretID, policy),
		"a client's check":    reads("token/self?expanded&brief", token.SecretID, policy),
		"an unknown token":    func() { g.wants("GET /v1/kv/k", "unknown", "", http.StatusForbidden, "ACL not found") },
		"a new token": func() {
			created := g.made("PUT /v1/acl/token", g.first, links)
			g.wants("GET /v1/kv/k?raw", created.SecretID, "", http.StatusOK, "value")
			g.do("DELETE /v1/acl/token/"+created.AccessorID, "")
		},
		"a new policy": func() { g.do("DELETE /v1/acl/policy/"+g.create("PUT /v1/acl/policy", policyWithRules("new", 5)), "") },
		"a new role": func() {
			g.do("DELETE /v1/acl/role/"+g.create("PUT /v1/acl/role", `{"Name": "new", "Policies": [{"Name": "own"}]}`), "")
		},
		"a login": func() {
			g.wants("POST /v1/acl/logout", g.made("POST /v1/acl/login", "", login).SecretID, "", http.StatusOK, "true")
		},
	}
}

// leastAllocated returns the fewest bytes that one of several calls allocates. Counting allocations would miss a long string.
func leastAllocated(f func()) uint64 {
	least := uint64(math.MaxUint64)
	var before, after runtime.MemStats
	for range 10 {
		runtime.ReadMemStats(&before)
		f()
		runtime.ReadMemStats(&after)
		least = min(least, after.TotalAlloc-before.TotalAlloc)
	}
	return least
}

// The margin is for the depth of the trees that a write copies. A scan of one kind of object, or one decoding of the policy, exceeds it.
func TestACLRoutesIgnoreUnrelatedData(t *testing.T) {
	const margin = 20 << 10
	small, large := aclOperations(t, 50, 30), aclOperations(t, 500, 1000)
	for _, name := range slices.Sorted(maps.Keys(small)) {
		if base, grown := leastAllocated(small[name]), leastAllocated(large[name]); grown > base+margin {
			t.Errorf("%s: allocates %d bytes, and %d with less unrelated data", name, grown, base)
		}
	}
}

func TestListsOmitTheCostOfRules(t *testing.T) {
	cost := func(rules int, path string) uint64 {
		g := startGuarded(t, "deny")
		g.do("PUT /v1/acl/policy", policyWithRules("p", rules))
		g.do("PUT /v1/acl/token", `{"Policies": [{"Name": "p"}]}`)
		g.do("PUT /v1/acl/role", `{"Name": "r", "Policies": [{"Name": "p"}]}`)
		return leastAllocated(func() { g.do("GET /v1/acl/"+path, "") })
	}
	for _, path := range []string{"policies", "tokens", "roles"} {
		if short, long := cost(1, path), cost(500, path); long > short+4<<10 {
			t.Errorf("the list of %s allocates %d bytes with a long policy, and %d with a short one", path, long, short)
		}
	}
}

// The test fails without acl.KeepParsed. Merging the rules takes a fraction of the allocations of parsing them.
func TestPolicyIsParsedOncePerUpdate(t *testing.T) {
	g := startGuarded(t, "deny")
	path := "PUT /v1/acl/policy/" + g.create("PUT /v1/acl/policy", policyWithRules("p", 0))
	secret := g.made("PUT /v1/acl/token", g.first, `{"Policies": [{"Name": "p"}]}`).SecretID
	bodies := []string{policyWithRules("p", 300), policyWithRules("p", 301)}
	updating := testing.AllocsPerRun(3, func() {
		slices.Reverse(bodies)
		g.do(path, bodies[0])
		g.wants("GET /v1/kv/k", secret, "", http.StatusNotFound, "")
	})
	var policy api.ACLPolicy
	if err := json.Unmarshal([]byte(bodies[0]), &policy); err != nil {
		t.Fatal(err)
	}
	var rules []aclrules.Rule
	validating := testing.AllocsPerRun(3, func() { rules, _, _ = aclrules.Inspect(policy.Rules) })
	merging := testing.AllocsPerRun(3, func() { acl.Merge(rules) })
	if updating-merging > 1.3*validating {
		t.Errorf("an update and a read take %.0f allocations, of which merging takes %.0f and one validation %.0f", updating, merging, validating)
	}
	g.do(path, `{"Name": "p", "Rules": "key \"k\" { policy = \"deny\" }"}`)
	g.wants("GET /v1/kv/k", secret, "", http.StatusForbidden, "")
}
