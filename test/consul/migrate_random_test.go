// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package consul

import (
	"cmp"
	"crypto"
	cryptorand "crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

type fields = map[string]any

// sessionQuery is in the names of queries that are bound to a session. Like sessions, they are never part of a migration.
const sessionQuery = "session-query"

// randomData writes random data. Some of it is beyond what Holdfast can store.
type randomData struct {
	*rand.Rand
	t      *testing.T
	s      *server
	prefix string
	// modern is false for Consul 1.7, which has no JWT auth methods and no templated policies.
	modern                   bool
	policies, roles, secrets []string
}

func (g *randomData) oneIn(n int) bool { return g.IntN(n) == 0 }

func (g *randomData) name(kind string, i int) string {
	return fmt.Sprintf("%s-%s-%d", g.prefix, kind, i)
}

func (g *randomData) create(method, path string, body fields) identifiers {
	g.t.Helper()
	text, _ := json.Marshal(body)
	var ids identifiers
	_ = json.Unmarshal([]byte(g.s.must(g.t, method, path, rootToken, string(text))), &ids) // the catalog responds with true
	return ids
}

// grants returns random permissions for a role or token.
func (g *randomData) grants(withRoles bool) fields {
	links := func(names []string) (all []fields) {
		for _, i := range g.Perm(len(names))[:g.IntN(3)] {
			all = append(all, fields{"Name": names[i]})
		}
		return all
	}
	f := fields{"Policies": links(g.policies)}
	if withRoles && g.oneIn(2) {
		f["Roles"] = links(g.roles)
	}
	if g.oneIn(4) {
		f["ServiceIdentities"] = []fields{{"ServiceName": "web"}}
	}
	if g.oneIn(6) && g.modern {
		f["TemplatedPolicies"] = []fields{{"TemplateName": "builtin/dns"}}
	}
	return f
}

func (g *randomData) keys() {
	for i := range 20 {
		name, query := g.name("key", i), fmt.Sprintf("?flags=%d", g.Uint64())
		if g.oneIn(8) {
			name += longKey
		}
		if g.oneIn(6) {
			query += "&acquire=" + g.create(http.MethodPut, "/v1/session/create", fields{"Behavior": []string{"release", "delete"}[g.IntN(2)]}).ID
		}
		g.s.must(g.t, http.MethodPut, "/v1/kv/"+name+query, rootToken, strconv.Itoa(g.Int()))
	}
}

func (g *randomData) acls() {
	for i := range 6 {
		rules := fmt.Sprintf("key_prefix %q { policy = %q }\n", g.name("key", i), []string{"read", "write", "deny"}[g.IntN(3)])
		if g.oneIn(5) {
			rules += "#" + strings.Repeat("x", 130<<10) + "\n"
		}
		g.policies = append(g.policies, g.name("policy", i))
		g.create(http.MethodPut, "/v1/acl/policy", fields{"Name": g.name("policy", i), "Rules": rules})
	}
	for i := range 4 {
		role := g.grants(false)
		role["Name"], g.roles = g.name("role", i), append(g.roles, g.name("role", i))
		g.create(http.MethodPut, "/v1/acl/role", role)
	}
	for range 10 {
		token := g.grants(true)
		if token["Local"] = g.oneIn(4); g.oneIn(4) {
			token["ExpirationTTL"] = "2h"
		}
		g.secrets = append(g.secrets, g.create(http.MethodPut, "/v1/acl/token", token).SecretID)
	}
}

// signedJWT returns a public key, and a bearer token that it verifies.
func signedJWT(t *testing.T) (public, bearer string) {
	t.Helper()
	key, err := rsa.GenerateKey(cryptorand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	encode := base64.RawURLEncoding.EncodeToString
	text := encode([]byte(`{"alg":"RS256"}`)) + "." + encode(fmt.Appendf(nil, `{"sub":"app","iat":%d,"exp":%d}`, time.Now().Unix()-60, time.Now().Unix()+3600))
	sum := sha256.Sum256([]byte(text))
	signature, signErr := rsa.SignPKCS1v15(nil, key, crypto.SHA256, sum[:])
	der, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	if err = cmp.Or(err, signErr); err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})), text + "." + encode(signature)
}

func (g *randomData) logins(ca, public, bearer string) {
	for i := range 4 {
		name, isJWT := g.name("method", i), i > 0 && g.modern
		method := fields{"Name": name, "Type": "kubernetes", "Config": fields{"Host": "https://127.0.0.1:1", "CACert": ca, "ServiceAccountJWT": serviceAccountJWT}}
		if isJWT {
			method["Type"], method["Config"], method["MaxTokenTTL"] = "jwt", fields{"JWTValidationPubKeys": []string{public}}, []string{"1h", "168h"}[i%2]
		}
		g.create(http.MethodPut, "/v1/acl/auth-method", method)
		g.create(http.MethodPut, "/v1/acl/binding-rule", fields{"AuthMethod": name, "BindType": "service", "BindName": "web"})
		g.create(http.MethodPut, "/v1/acl/binding-rule", fields{"AuthMethod": name, "BindType": "role", "BindName": g.roles[g.IntN(len(g.roles))]})
		if g.oneIn(3) && g.modern {
			g.create(http.MethodPut, "/v1/acl/binding-rule", fields{"AuthMethod": name, "BindType": "templated-policy", "BindName": "builtin/dns"})
		}
		for n := 1 + g.IntN(2); isJWT && n > 0; n-- {
			g.s.must(g.t, http.MethodPost, "/v1/acl/login", "", fmt.Sprintf(`{"AuthMethod": %q, "BearerToken": %q}`, name, bearer))
		}
	}
}

func (g *randomData) catalog() {
	for i := range 5 {
		for j := range 1 + g.IntN(3) {
			id := g.name("service", j)
			service := fields{"ID": id, "Service": id, "Port": 1 + g.IntN(1000)}
			switch g.IntN(6) {
			case 0:
				service["ID"] = id + strings.Repeat("x", 300)
			case 1:
				service["Kind"], service["Proxy"] = "connect-proxy", fields{"DestinationServiceName": "web"}
			}
			g.create(http.MethodPut, "/v1/catalog/register", fields{
				"Node": g.name("node", i), "Address": "192.0.2.1", "Service": service,
				"Check": fields{"CheckID": g.name("check", j), "Name": "up", "Status": "passing", "ServiceID": []any{"", service["ID"]}[g.IntN(2)]},
			})
		}
	}
	for i := range 8 {
		query := fields{"Service": fields{"Service": g.name("service", g.IntN(2)), "Connect": g.oneIn(5)}}
		if query["Name"] = g.name("query", i); g.oneIn(5) {
			query["Name"], query["Session"] = g.name(sessionQuery, i), g.create(http.MethodPut, "/v1/session/create", fields{}).ID
		}
		if g.oneIn(3) {
			query["Token"] = g.secrets[g.IntN(len(g.secrets))]
		}
		g.create(http.MethodPost, "/v1/query", query)
	}
}

// An entry is a key or object as the HTTP API returns it, with the request that deletes it.
type entry struct{ content, method, path, body string }

// contents returns the data of a cluster by kind and name, without the help of holdfast migrate. It omits what every cluster has.
func (s *server) contents(t *testing.T) map[string]entry {
	t.Helper()
	all := map[string]entry{}
	get := func(path string, into any) {
		d := json.NewDecoder(strings.NewReader(s.must(t, http.MethodGet, path, rootToken, "")))
		if d.UseNumber(); d.Decode(into) != nil {
			t.Fatalf("%s returned no valid JSON", path)
		}
	}
	list := func(path string) (found []fields) { get(path, &found); return found }
	text := func(f fields, name string) string { s, _ := f[name].(string); return s }
	add := func(name string, f fields, e entry) {
		content, _ := json.Marshal(f)
		e.content, e.method = string(content), cmp.Or(e.method, http.MethodDelete)
		all[name] = e
	}
	for _, k := range []struct{ kind, list, one, id, name string }{
		{"key", "/v1/kv/?recurse", "/v1/kv/", "Key", "Key"},
		{"policy", "/v1/acl/policies", "/v1/acl/policy/", "ID", "Name"},
		{"role", "/v1/acl/roles", "/v1/acl/role/", "ID", "Name"},
		{"auth-method", "/v1/acl/auth-methods", "/v1/acl/auth-method/", "Name", "Name"},
		{"binding-rule", "/v1/acl/binding-rules", "/v1/acl/binding-rule/", "ID", "ID"},
		{"token", "/v1/acl/tokens", "/v1/acl/token/", "AccessorID", "AccessorID"},
		{"query", "/v1/query", "/v1/query/", "ID", "Name"},
	} {
		for _, f := range list(k.list) {
			if id := text(f, k.id); !strings.HasPrefix(id, "00000000-") && !strings.Contains(fmt.Sprint(f["Policies"]), "global-management") {
				add(k.kind+" "+cmp.Or(text(f, k.name), id), f, entry{path: k.one + id})
			}
		}
	}
	deregister := func(node, field, id string) entry {
		return entry{method: http.MethodPut, path: "/v1/catalog/deregister", body: fmt.Sprintf(`{"Node": %q, %q: %q}`, node, field, id)}
	}
	for _, n := range list("/v1/catalog/nodes") {
		node := text(n, "Node")
		if node == "n1" {
			continue
		}
		add("node "+node, n, deregister(node, "ServiceID", ""))
		var found struct{ Services map[string]fields }
		get("/v1/catalog/node/"+node, &found)
		for id, f := range found.Services {
			add("service "+node+"/"+id, f, deregister(node, "ServiceID", id))
		}
		for _, f := range list("/v1/health/node/" + node) {
			add("check "+node+"/"+text(f, "CheckID"), f, deregister(node, "CheckID", text(f, "CheckID")))
		}
	}
	return all
}

type reportItems []struct{ Kind, Name string }

// names returns the items as contents names them.
func (all reportItems) names() (names []string) {
	for _, i := range all {
		name, _, _ := strings.Cut(i.Name, " (")
		names = append(names, i.Kind+" "+name)
	}
	slices.Sort(names)
	return names
}

type migrationReport struct {
	Equal                      bool
	Unsupported, Deleted, Kept reportItems
}

var migrateSeeds = flag.Int("migrate-seeds", 3, "number of seeds of TestMigrateRandomData")

// TestMigrateRandomData migrates random data to Holdfast and back. Consul loses only what was deleted in Holdfast, and the dry run
// names exactly that.
func TestMigrateRandomData(t *testing.T) {
	t.Parallel()
	for seed := range *migrateSeeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { roundTrip(t, rand.New(rand.NewPCG(uint64(seed), 0))) })
	}
}

func roundTrip(t *testing.T, rng *rand.Rand) {
	consul, holdfast, dir := startConsul(t, aclConfig), startHoldfast(t, aclConfig), t.TempDir()
	ca, err := os.ReadFile(consulCA(t))
	if err != nil {
		t.Fatal(err)
	}
	public, bearer := signedJWT(t)
	modern := !isOldConsul(t)
	generate := func(prefix string) {
		g := &randomData{Rand: rng, t: t, s: consul, prefix: prefix, modern: modern}
		g.keys()
		g.acls()
		g.logins(string(ca), public, bearer)
		g.catalog()
	}
	migrate := func(flags ...string) (r migrationReport) {
		t.Helper()
		text := mustRun(t, dir, "holdfast", append([]string{"migrate", "-consul-addr", consul.http, "-http-addr", holdfast.http, "-skip-unsupported", "-allow-wider-access", "-allow-unfenced", "-allow-held-locks", "-json"}, flags...)...)
		if err := json.Unmarshal([]byte(text), &r); err != nil {
			t.Fatal(err)
		}
		return r
	}
	back := []string{"-reverse", "-overwrite", "-prune"}

	generate("before")
	original, there := consul.contents(t), migrate()
	copied := holdfast.contents(t)
	if r := migrate(back...); len(there.Unsupported) == 0 || r.Equal || len(r.Deleted) > 0 || !maps.Equal(original, consul.contents(t)) {
		t.Fatalf("%d were skipped, and the way back changed Consul or reported no difference: %+v", len(there.Unsupported), r)
	}

	generate("after")
	for _, name := range slices.Sorted(maps.Keys(copied)) {
		if e := copied[name]; rng.IntN(3) == 0 {
			_, _ = holdfast.try(e.method, e.path, rootToken, e.body) // it may have been deleted with its owner
		}
	}
	holdfast.must(t, http.MethodPut, "/v1/kv/new", rootToken, "v")
	holdfast.create(t, http.MethodPost, "/v1/query", `{"Name": "new", "Service": {"Service": "new"}}`)
	remaining, before := holdfast.contents(t), consul.contents(t)
	plan, done := migrate(append(back, "-dry-run")...), migrate(back...)
	after := consul.contents(t)
	var lost []string
	for _, name := range slices.Sorted(maps.Keys(before)) {
		_, wasCopied := copied[name]
		_, inHoldfast := remaining[name]
		_, inConsul := after[name]
		switch {
		case !wasCopied && after[name] != before[name]:
			t.Errorf("%.80s was never in Holdfast, and changed from %.400s to %.400s", name, before[name].content, after[name].content)
		case inHoldfast && !inConsul:
			t.Errorf("%.80s is lost, although Holdfast has it", name)
		case !inHoldfast && inConsul && !slices.Contains(done.Kept.names(), name) && !strings.Contains(name, sessionQuery):
			t.Errorf("%.80s is only in Consul, and is not reported", name)
		case !inConsul:
			lost = append(lost, name)
		}
	}
	if len(lost) == 0 || !slices.Equal(lost, plan.Deleted.names()) || !slices.Equal(lost, done.Deleted.names()) {
		t.Errorf("deleted from Consul: %v\nthe dry run named: %v\nthe migration named: %v", lost, plan.Deleted.names(), done.Deleted.names())
	}
	if added := len(after) + len(lost) - len(before); added != 2 {
		t.Errorf("%d of 2 new objects arrived in Consul", added)
	}
	t.Logf("%d in Consul, %d skipped, %d deleted, %d kept", len(before), len(there.Unsupported), len(lost), len(done.Kept))
}
