// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package consul

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/sdk/freeport"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// migrationKeys is how many keys TestMigrate copies, unless HOLDFAST_TEST_MIGRATE_KEYS sets another number.
const migrationKeys = 100_000

// runProgram runs a program to its end, and returns its standard output and error.
func runProgram(t *testing.T, dir, name string, args ...string) (stdout, stderr string, err error) {
	t.Helper()
	var out, messages bytes.Buffer
	cmd := command(program(t, name), args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, &out, &messages
	cmd.Env = append(cmd.Env, "CONSUL_HTTP_TOKEN="+rootToken, "HOLDFAST_HTTP_TOKEN="+rootToken)
	err = cmd.Run()
	return out.String(), messages.String(), err
}

func mustRun(t *testing.T, dir, name string, args ...string) string {
	t.Helper()
	stdout, stderr, err := runProgram(t, dir, name, args...)
	if err != nil {
		t.Fatalf("%s %s: %v\n%s%s", name, strings.Join(args, " "), err, stdout, stderr)
	}
	return stdout
}

func expectText(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in:\n%s", part, text)
		}
	}
}

// startConsulTLS starts Consul with ACLs and HTTPS, and returns the flags of holdfast migrate for it.
func startConsulTLS(t *testing.T) (*server, []string) {
	t.Helper()
	dir, p := t.TempDir(), freeport.GetN(t, 3)
	for _, args := range []string{"tls ca create", "tls cert create -server", "tls cert create -cli"} {
		mustRun(t, dir, "consul", strings.Fields(args)...)
	}
	file := func(name string) string { return filepath.Join(dir, name+".pem") }
	s := startServer(t, "consul", fmt.Sprintf("serf_lan = %d\nserf_wan = %d\nhttps = %d", p[0], p[1], p[2]), aclConfig+fmt.Sprintf(
		"disable_update_check = true\nverify_incoming_https = true\nca_file = %q\ncert_file = %q\nkey_file = %q\n",
		file("consul-agent-ca"), file("dc1-server-consul-0"), file("dc1-server-consul-0-key")))
	return s, []string{
		"-consul-addr", fmt.Sprintf("127.0.0.1:%d", p[2]), "-consul-ca-file", file("consul-agent-ca"), "-consul-token-file", writeFile(t, "token", rootToken),
		"-consul-client-cert", file("dc1-cli-consul-0"), "-consul-client-key", file("dc1-cli-consul-0-key"),
	}
}

// startHoldfastTLS starts three servers with ACLs and mutual TLS. It returns one, and the flags of holdfast migrate for all.
func startHoldfastTLS(t *testing.T) (*server, []string) {
	t.Helper()
	dir, p := t.TempDir(), freeport.GetN(t, 4)
	ca := harness.CA{Holdfast: harness.Holdfast{program(t, "holdfast")}, Dir: filepath.Join(dir, "certs")}
	if err := ca.Create(t.Context(), ""); err != nil {
		t.Fatal(err)
	}
	if _, err := ca.IssueClient(t.Context(), "operator"); err != nil {
		t.Fatal(err)
	}
	var servers []*server
	var https []string
	for i := 1; i <= 3; i++ {
		name, host := fmt.Sprintf("n%d", i), fmt.Sprintf("127.0.0.%d", i)
		if err := ca.IssueNode(t.Context(), harness.Node{Name: name, Host: host}, filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
		config := writeFile(t, "server.hcl", aclConfig+fmt.Sprintf(`
server = true
bootstrap_expect = 3
node_name = %q
bind_addr = %q
client_addr = %[2]q
retry_join = ["127.0.0.1:%d"]
data_dir = %q
ca_file = "%[5]s/certs/ca.crt"
cert_file = "%[5]s/%[1]s/node.crt"
key_file = "%[5]s/%[1]s/node.key"
ports { server = %[3]d, http = %[6]d, https = %d, dns = %d }
`, name, host, p[0], t.TempDir(), dir, p[1], p[2], p[3]))
		servers = append(servers, &server{
			process: startEngine(t, config), http: fmt.Sprintf("%s:%d", host, p[1]), dns: fmt.Sprintf("%s:%d", host, p[3]),
		})
		https = append(https, fmt.Sprintf("%s:%d", host, p[2]))
	}
	wait.Within(t, patience, "Holdfast is ready", func() bool {
		r, err := servers[0].try(http.MethodGet, "/v1/health/service/consul?passing", rootToken, "")
		return err == nil && strings.Count(r.body, `"serfHealth"`) == 3
	})
	certs := filepath.Join(dir, "certs")
	return servers[0], []string{
		"-http-addr", strings.Join(https, ","), "-ca-file", certs + "/ca.crt", "-token-file", writeFile(t, "token", rootToken),
		"-client-cert", certs + "/client.operator.crt", "-client-key", certs + "/client.operator.key",
	}
}

// identifiers are those of a response that created something.
type identifiers struct{ ID, AccessorID, SecretID string }

func (s *server) create(t *testing.T, method, path, body string) (ids identifiers) {
	t.Helper()
	if err := json.Unmarshal([]byte(s.must(t, method, path, rootToken, body)), &ids); err != nil {
		t.Fatal(err)
	}
	return ids
}

func (s *server) expectStatus(t *testing.T, path, token string, status int) response {
	t.Helper()
	r, err := s.try(http.MethodGet, path, token, "")
	if err != nil || r.status != status {
		t.Errorf("GET %s: %d %.200s %v, want %d", path, r.status, r.body, err, status)
	}
	return r
}

type storedKey struct {
	Key                string
	Value              []byte
	Flags, ModifyIndex uint64
}

func (s *server) allKeys(t *testing.T) map[string]storedKey {
	t.Helper()
	var list []storedKey
	if err := json.Unmarshal([]byte(s.must(t, http.MethodGet, "/v1/kv/?recurse", rootToken, "")), &list); err != nil {
		t.Fatal(err)
	}
	all := map[string]storedKey{}
	for _, k := range list {
		all[k.Key] = k
	}
	return all
}

// expectSameKeys compares the keys of both clusters, without the help of holdfast migrate.
func expectSameKeys(t *testing.T, consul, holdfast *server, higherIndexes bool, onlyInConsul ...string) {
	t.Helper()
	theirs, ours := consul.allKeys(t), holdfast.allKeys(t)
	if len(theirs) != len(ours)+len(onlyInConsul) {
		t.Errorf("Consul has %d keys, and Holdfast %d", len(theirs), len(ours))
	}
	for _, name := range onlyInConsul {
		if _, ok := theirs[name]; !ok || ours[name].Key != "" {
			t.Errorf("%.20q is not only in Consul", name)
		}
	}
	for name, k := range ours {
		if was, ok := theirs[name]; !ok || !bytes.Equal(was.Value, k.Value) || was.Flags != k.Flags || higherIndexes && k.ModifyIndex <= was.ModifyIndex {
			t.Fatalf("Consul has %.100v, and Holdfast %.100v", was, k)
		}
	}
}

// application is what fill has created.
type application struct {
	tokens              []identifiers // token i may write below app/i/
	policy, role, query identifiers
}

const applications = 100

var longKey = strings.Repeat("k", 605)

func keyName(i int) string { return fmt.Sprintf("app/%d/key-%d", i%applications, i) }

// serviceAccountJWT has the form of a JWT. No client logs in, so it is never sent.
const serviceAccountJWT = "eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJ4In0.c2ln"

// consulCA creates a CA, and returns the path of its certificate.
func consulCA(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	mustRun(t, dir, "consul", "tls", "ca", "create")
	return filepath.Join(dir, "consul-agent-ca.pem")
}

// fill gives Consul keys, and some of everything else.
func fill(t *testing.T, consul *server, keys int) (app application) {
	t.Helper()
	for first := 0; first < keys; first += 64 {
		var ops []string
		for i := first; i < min(first+64, keys); i++ {
			value, _ := json.Marshal(fmt.Appendf(nil, "%0100d", i))
			ops = append(ops, fmt.Sprintf(`{"KV": {"Verb": "set", "Key": %q, "Value": %s}}`, keyName(i), value))
		}
		consul.must(t, http.MethodPut, "/v1/txn", rootToken, "["+strings.Join(ops, ",")+"]")
	}
	for i := range applications {
		app.policy = consul.create(t, http.MethodPut, "/v1/acl/policy", fmt.Sprintf(`{"Name": "app-%d", "Rules": "key_prefix \"app/%[1]d/\" { policy = \"write\" }"}`, i))
		links := fmt.Sprintf(`"Policies": [{"ID": %q}]`, app.policy.ID)
		if i%2 == 1 {
			app.role = consul.create(t, http.MethodPut, "/v1/acl/role", fmt.Sprintf(`{"Name": "app-%d", %s}`, i, links))
			links = fmt.Sprintf(`"Roles": [{"ID": %q}], "ExpirationTTL": "2h"`, app.role.ID)
		}
		app.tokens = append(app.tokens, consul.create(t, http.MethodPut, "/v1/acl/token", "{"+links+"}"))
	}
	ca, err := os.ReadFile(consulCA(t))
	if err != nil {
		t.Fatal(err)
	}
	consul.create(t, http.MethodPut, "/v1/acl/auth-method", fmt.Sprintf(`{"Name": "k8s", "Type": "kubernetes",
		"Config": {"Host": "https://127.0.0.1:1", "CACert": %q, "ServiceAccountJWT": %q}}`, ca, serviceAccountJWT))
	consul.create(t, http.MethodPut, "/v1/acl/binding-rule", `{"AuthMethod": "k8s", "Selector": "serviceaccount.namespace==default", "BindType": "service", "BindName": "${serviceaccount.name}"}`)
	finder := consul.create(t, http.MethodPut, "/v1/acl/token", `{"ServiceIdentities": [{"ServiceName": "web"}]}`)
	consul.must(t, http.MethodPut, "/v1/acl/token/00000000-0000-0000-0000-000000000002", rootToken, `{"Policies": [{"Name": "app-7"}]}`)
	consul.must(t, http.MethodPut, "/v1/catalog/register", rootToken, `{"Node": "db1", "Address": "192.0.2.1", "NodeMeta": {"external-node": "true"},
		"Service": {"Service": "db", "Port": 5432, "Tags": ["primary"]},
		"Check": {"CheckID": "up", "Name": "up", "ServiceID": "db", "Status": "passing", "Definition": {"TCP": "192.0.2.1:5432", "Interval": "10s"}}}`)
	consul.must(t, http.MethodPut, "/v1/agent/service/register", rootToken, `{"Name": "web"}`)
	app.query = consul.create(t, http.MethodPost, "/v1/query", fmt.Sprintf(`{"Name": "db", "Token": %q, "Service": {"Service": "db"}}`, finder.SecretID))
	for key, behavior := range map[string]string{"leader": "release", "ephemeral": "delete"} {
		session := consul.create(t, http.MethodPut, "/v1/session/create", fmt.Sprintf(`{"Name": "holder", "Behavior": %q}`, behavior))
		consul.must(t, http.MethodPut, "/v1/kv/"+key+"?flags=3304740253564472344&acquire="+session.ID, rootToken, "held")
	}
	consul.must(t, http.MethodPut, "/v1/kv/"+longKey, rootToken, "v")
	consul.must(t, http.MethodPut, "/v1/kv/large", rootToken, strings.Repeat("x", 512<<10))
	return app
}

// expectWorking checks that applications can use a cluster as they used Consul.
func (app *application) expectWorking(t *testing.T, s *server) {
	t.Helper()
	for i, token := range app.tokens {
		s.expectStatus(t, fmt.Sprintf("/v1/kv/app/%d/?keys", i), token.SecretID, http.StatusOK)
		s.expectStatus(t, "/v1/kv/leader", token.SecretID, http.StatusForbidden)
		s.expectStatus(t, "/v1/acl/token/"+token.AccessorID, rootToken, http.StatusOK)
	}
	s.expectStatus(t, "/v1/kv/app/7/?keys", "", http.StatusOK)
	s.expectStatus(t, "/v1/acl/policy/"+app.policy.ID, rootToken, http.StatusOK)
	expectText(t, s.must(t, http.MethodGet, "/v1/acl/binding-rules?authmethod=k8s", rootToken, ""), "serviceaccount.name")
	s.expectStatus(t, "/v1/acl/role/"+app.role.ID, rootToken, http.StatusOK)
	expectText(t, s.must(t, http.MethodGet, "/v1/query/"+app.query.ID+"/execute", "", ""), `"Port":5432`, `"external-node":"true"`, `"Interval":"10s"`)
}

// write writes and deletes 100 keys per second, all over the tree, until stop is called. stop returns the rate that it achieved.
func (app *application) write(t *testing.T, s *server, keys int) (stop func() float64) {
	done, start, n := make(chan struct{}), time.Now(), 0
	var dispatcher, requests sync.WaitGroup
	dispatcher.Go(func() {
		inFlight := make(chan struct{}, 64)
		for tick := time.Tick(10 * time.Millisecond); ; {
			select {
			case <-done:
				return
			case <-tick:
			}
			for ; n < int(time.Since(start)/(10*time.Millisecond)); n++ {
				i, method, value := n*7919%(keys+keys/10), http.MethodPut, strconv.Itoa(n)
				if n%10 == 3 && i >= applications { // expectWorking needs a key below every prefix
					method = http.MethodDelete
				}
				inFlight <- struct{}{}
				requests.Go(func() {
					defer func() { <-inFlight }()
					if r, err := s.try(method, "/v1/kv/"+keyName(i), app.tokens[i%applications].SecretID, value); err != nil || r.status != http.StatusOK {
						t.Errorf("a write: %d %s %v", r.status, r.body, err)
					}
				})
			}
		}
	})
	stop = sync.OnceValue(func() float64 {
		close(done)
		dispatcher.Wait()
		requests.Wait()
		return float64(n) / time.Since(start).Seconds()
	})
	t.Cleanup(func() { stop() })
	return stop
}

var migrateKeys = flag.Int("migrate-keys", migrationKeys, "number of keys of TestMigrate")

// TestMigrate is not parallel, because it reports how long writes are paused.
func TestMigrate(t *testing.T) {
	keys := *migrateKeys
	consul, consulFlags := startConsulTLS(t)
	holdfast, holdfastFlags := startHoldfastTLS(t)
	app, dir := fill(t, consul, keys), t.TempDir()
	migrate := func(flags ...string) []string {
		return append(append(append([]string{"migrate"}, consulFlags...), holdfastFlags...), flags...)
	}

	before := consul.expectStatus(t, "/v1/kv/missing", rootToken, http.StatusNotFound).header.Get("X-Consul-Index")
	plan, refusal, err := runProgram(t, dir, "holdfast", migrate("-dry-run")...)
	t.Logf("dry run:\n%s%s", plan, refusal)
	if err == nil {
		t.Error("a key that cannot be copied was accepted")
	}
	expectText(t, plan+refusal, "its name has 605 bytes", "-skip-unsupported", `"leader" is held by session`, "on node n1", "Sessions (2)", "new ones: web")
	_, refusal, _ = runProgram(t, dir, "holdfast", migrate("-dry-run", "-consul-token-file", writeFile(t, "token", app.tokens[0].SecretID))...)
	expectText(t, refusal, "global-management")
	expectText(t, consul.expectStatus(t, "/v1/kv/missing", rootToken, http.StatusNotFound).header.Get("X-Consul-Index"), before)

	stopWriting, cutover := app.write(t, consul, keys), filepath.Join(dir, "cutover")
	follow := func(until string) *process {
		p := background(t, command(program(t, "holdfast"), migrate("-skip-unsupported", "-allow-unfenced", "-allow-held-locks", "-cutover-file", cutover)...))
		wait.Within(t, 5*patience, until, func() bool {
			select {
			case <-p.Done():
				t.Fatal("holdfast migrate exited")
			default:
			}
			return strings.Contains(p.Output(), until)
		})
		holdfast.expectStatus(t, "/v1/kv/missing", rootToken, http.StatusServiceUnavailable)
		return p
	}
	follow("Following changes").stop(syscall.SIGKILL)
	p := follow("changes in")
	late := consul.create(t, http.MethodPut, "/v1/acl/token", `{"Policies": [{"Name": "app-1"}]}`)

	paused := time.Now()
	rate := stopWriting()
	if err := os.WriteFile(cutover, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	<-p.Done()
	holdfast.must(t, http.MethodPut, "/v1/kv/app/1/first", late.SecretID, "v")
	t.Logf("%d keys at %.0f writes/s: writes were paused for %.2f s\n%s", keys, rate, time.Since(paused).Seconds(), p.Output())
	expectText(t, p.Output(), "Resuming the migration", "The migration is complete", "2 not copied")
	holdfast.must(t, http.MethodDelete, "/v1/kv/app/1/first", late.SecretID, "")
	expectSameKeys(t, consul, holdfast, true, longKey, "ephemeral")
	app.expectWorking(t, holdfast)
	for _, path := range []string{"/v1/kv/app/1/?keys", "/v1/health/service/db", "/v1/catalog/nodes", "/v1/catalog/services", "/v1/session/list", "/v1/query"} {
		index := func(s *server) int {
			n, _ := strconv.Atoi(s.expectStatus(t, path, rootToken, http.StatusOK).header.Get("X-Consul-Index"))
			return n
		}
		if theirs, ours := index(consul), index(holdfast); ours <= theirs {
			t.Errorf("the index of %s went from %d to %d", path, theirs, ours)
		}
	}

	// Migrate back from Holdfast to Consul.
	holdfast.must(t, http.MethodPut, "/v1/kv/new?flags=3304740253564472345", rootToken, "v")
	holdfast.must(t, http.MethodPut, "/v1/kv/large", rootToken, strings.Repeat("y", 512<<10))
	holdfast.must(t, http.MethodDelete, "/v1/kv/app/2/key-2", rootToken, "")
	holdfast.must(t, http.MethodDelete, "/v1/acl/token/"+late.AccessorID, rootToken, "")
	holdfast.create(t, http.MethodPut, "/v1/acl/policy", `{"Name": "new", "Rules": "key \"new\" { policy = \"read\" }"}`)
	holdfast.create(t, http.MethodPut, "/v1/acl/role", `{"Name": "new", "Policies": [{"Name": "new"}]}`)
	holdfast.create(t, http.MethodPut, "/v1/acl/token/"+app.tokens[3].AccessorID, `{"Roles": [{"Name": "app-3"}, {"Name": "new"}]}`)
	holdfast.create(t, http.MethodPost, "/v1/query", `{"Name": "new", "Service": {"Service": "cache"}}`)
	holdfast.must(t, http.MethodPut, "/v1/catalog/register", rootToken, `{"Node": "cache1", "Address": "192.0.2.2", "Service": {"Service": "cache", "Port": 6379},
		"Check": {"Name": "up", "Status": "passing", "Definition": {"HTTP": "http://192.0.2.2", "Interval": "5s"}}}`)
	unknown := holdfast.create(t, http.MethodPut, "/v1/acl/token", `{"Description": "created later"}`)
	_, refusal, _ = runProgram(t, dir, "holdfast", migrate("-reverse")...)
	expectText(t, refusal, "-overwrite")
	back := mustRun(t, dir, "holdfast", migrate("-reverse", "-overwrite", "-prune", "-skip-unsupported")...)
	t.Logf("the way back:\n%s", back)
	expectText(t, back, unknown.AccessorID, "only a hash of the secret", "The clusters differ", `key "app/2/key-2"`)
	expectSameKeys(t, consul, holdfast, false, longKey, "ephemeral")
	app.expectWorking(t, consul)
	consul.expectStatus(t, "/v1/kv/new", app.tokens[3].SecretID, http.StatusOK)
	consul.expectStatus(t, "/v1/acl/token/self", late.SecretID, http.StatusForbidden)
	expectText(t, consul.must(t, http.MethodGet, "/v1/query/new/execute", rootToken, ""), `"Port":6379`)
}

func TestImportSnapshot(t *testing.T) {
	t.Parallel()
	consul, holdfast, dir := startConsul(t, aclConfig), startHoldfast(t, aclConfig), t.TempDir()
	app := fill(t, consul, 1000)
	mustRun(t, dir, "consul", "snapshot", "save", "-http-addr", consul.http, "consul.snap")
	t.Log(mustRun(t, dir, "holdfast", "import", "-http-addr", holdfast.http, "-skip-unsupported", "consul.snap"))
	expectSameKeys(t, consul, holdfast, true, longKey, "ephemeral")
	app.expectWorking(t, holdfast)

	// The file yields the same objects as the running cluster.
	var plan struct {
		Counts []struct {
			Kind                         string
			Create, Update, Delete, Keep int
		}
	}
	text := mustRun(t, dir, "holdfast", "migrate", "-consul-addr", consul.http, "-http-addr", holdfast.http, "-dry-run", "-overwrite", "-skip-unsupported", "-json")
	if err := json.Unmarshal([]byte(text), &plan); err != nil || len(plan.Counts) != 10 {
		t.Fatal(text, err)
	}
	for _, c := range plan.Counts {
		if c.Create+c.Update+c.Delete+c.Keep > 0 {
			t.Errorf("%+v", c)
		}
	}
}

// With archive version 1, Consul's leader panics and does not start again.
func TestConsulRejectsOurArchive(t *testing.T) {
	t.Parallel()
	consul, holdfast, dir := startConsul(t, aclConfig), startHoldfast(t, aclConfig), t.TempDir()
	consul.must(t, http.MethodPut, "/v1/kv/k", rootToken, "theirs")
	holdfast.must(t, http.MethodPut, "/v1/kv/k", rootToken, "ours")
	for _, saver := range []string{"holdfast", "consul"} {
		file := saver + ".snap"
		mustRun(t, dir, saver, "snapshot", "save", "-http-addr", holdfast.http, file)
		_, refusal, _ := runProgram(t, dir, "consul", "snapshot", "restore", "-http-addr", consul.http, file)
		expectText(t, refusal, "unsupported snapshot version 2")
		expectText(t, consul.must(t, http.MethodGet, "/v1/kv/k?raw&consistent", rootToken, ""), "theirs")
		consul.must(t, http.MethodPut, "/v1/kv/writable", rootToken, "v")

		holdfast.must(t, http.MethodDelete, "/v1/kv/k", rootToken, "")
		mustRun(t, dir, "consul", "snapshot", "restore", "-http-addr", holdfast.http, file)
		expectText(t, holdfast.must(t, http.MethodGet, "/v1/kv/k?raw", rootToken, ""), "ours")
	}
}
