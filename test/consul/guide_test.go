// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package consul

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

const (
	guidePath     = "../../docs/guides/migrate-from-consul.md"
	referencePath = "../../docs/reference/migration.md"
)

var consoleBlockRE = regexp.MustCompile("(?s)```console\n(.*?)```")

// A guide runs the commands of the migration guide and its reference as they are written. Only addresses and directories are replaced.
type guide struct {
	t       *testing.T
	dir     string           // the operator's working directory, which has the certificates
	network string           // the first three bytes of all addresses
	all     [][]string       // the commands of each block
	blocks  map[int][]string // the blocks that have not run, by position
	exports string           // the export commands so far
}

func readGuide(t *testing.T) *guide {
	t.Helper()
	var text []byte
	for _, path := range []string{guidePath, referencePath} {
		page, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		text = append(text, page...)
	}
	g := &guide{t: t, dir: t.TempDir(), network: fmt.Sprintf("127.45.%d.", 1+rand.IntN(250)), blocks: map[int][]string{}}
	for i, block := range consoleBlockRE.FindAllStringSubmatch(string(text), -1) {
		for line := range strings.Lines(block[1]) {
			if command, ok := strings.CutPrefix(strings.TrimSpace(line), "$ "); ok {
				g.blocks[i] = append(g.blocks[i], command)
			}
		}
		g.all = append(g.all, g.blocks[i])
	}
	return g
}

// block returns the commands of the only block that contains text.
func (g *guide) block(text string) []string {
	g.t.Helper()
	has := func(commands []string) bool { return strings.Contains(strings.Join(commands, "\n")+"\n", text) }
	i := slices.IndexFunc(g.all, has)
	if i < 0 || slices.ContainsFunc(g.all[i+1:], has) {
		g.t.Fatalf("the guide does not have exactly one block with %q", text)
	}
	delete(g.blocks, i)
	return g.all[i]
}

// start starts a command of the guide on a terminal, and returns the terminal's keyboard. on is the machine whose
// directories it uses, or nil for the operator's.
func (g *guide) start(on *machine, line string) (*process, *os.File) {
	g.t.Helper()
	local := []string{"consul.internal", g.network + "11", "10.0.0.", g.network}
	if on != nil {
		local = append(local, "/etc/", on.dir+"/etc/")
	}
	line = strings.NewReplacer(local...).Replace(line)
	if strings.HasPrefix(line, "export ") {
		g.exports, line = g.exports+line+"\n", "true"
	}
	exports := g.exports
	if on != nil { // the default address is not that of a simulated machine
		exports = fmt.Sprintf("export CONSUL_HTTP_ADDR=%s HOLDFAST_HTTP_ADDR=%[1]s CONSUL_HTTP_TOKEN=%s HOLDFAST_HTTP_TOKEN=%[2]s\n", on.http, rootToken)
	}
	keyboard, terminal := openTerminal(g.t)
	defer terminal.Close()
	cmd := command("bash", "-c", exports+"exec "+line)
	cmd.Dir, cmd.Stdin = g.dir, terminal
	cmd.Env = append(slices.DeleteFunc(cmd.Env, func(v string) bool { return strings.HasPrefix(v, "CONSUL_") || strings.HasPrefix(v, "HOLDFAST_") }),
		"PATH="+filepath.Dir(program(g.t, "holdfast"))+":"+os.Getenv("PATH"))
	g.t.Log("$", line)
	return background(g.t, cmd), keyboard
}

// await waits until a command has succeeded, and returns its output.
func (g *guide) await(p *process) string {
	g.t.Helper()
	wait.Within(g.t, patience, "the command exits", func() bool {
		select {
		case <-p.Done():
			return true
		default:
			return false
		}
	})
	if err := p.Wait(); err != nil {
		g.t.Fatalf("%v:\n%s", err, p.Output())
	}
	return p.Output()
}

// run runs commands to their end, confirms them, and returns their output.
func (g *guide) run(on *machine, lines ...string) (output string) {
	g.t.Helper()
	for _, line := range lines {
		p, keyboard := g.start(on, line)
		_, _ = keyboard.WriteString("yes\n") // fails if the command has exited
		output += g.await(p)
	}
	return output
}

// serve runs a block whose last command keeps running as the machine's node.
func (g *guide) serve(on *machine, lines []string) {
	g.t.Helper()
	g.run(on, lines[:len(lines)-1]...)
	on.process, _ = g.start(on, lines[len(lines)-1])
}

// openTerminal returns both ends of a pseudoterminal. The keyboard is closed when the test ends.
func openTerminal(t *testing.T) (keyboard, terminal *os.File) {
	t.Helper()
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = keyboard.Close() })
	number, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0)
	}
	if err == nil {
		terminal, err = os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	return keyboard, terminal
}

// A machine is a loopback address and a directory, in which etc stands for /etc.
type machine struct {
	server
	name, address, dir string
}

// machineConfig is the configuration of a Consul agent. Plain HTTP is for the test's own requests.
const machineConfig = `
server = %[1]t
bootstrap_expect = %[2]d
node_name = %[3]q
bind_addr = %[4]q
client_addr = %[4]q
data_dir = "%[5]s/consul"
retry_join = ["%[6]s11", "%[6]s12", "%[6]s13"]
encrypt = "` + gossipKey + `"
disable_update_check = true
ports { https = 8501, grpc_tls = -1, serf_wan = -1 }
tls {
  defaults {
    ca_file = "%[7]s/consul-agent-ca.pem"
    cert_file = "%[8]s.pem"
    key_file = "%[8]s-key.pem"
    verify_outgoing = true
  }
  internal_rpc {
    verify_incoming = true
    verify_server_hostname = true
  }
  https { verify_incoming = false }
}
acl {
  enabled = true
  default_policy = "deny"
  tokens { %[9]s }
}
`

// newMachine writes the configuration of Consul for a machine, with a certificate from Consul's CA. tokens are the
// attributes of acl.tokens.
func (g *guide) newMachine(name string, host int, isServer bool, tokens string) *machine {
	g.t.Helper()
	m := &machine{name: name, address: fmt.Sprint(g.network, host), dir: g.t.TempDir()}
	m.http = m.address + ":8500"
	kind, expect := "client", 0
	if isServer {
		kind, expect = "server", 3
	}
	ca := filepath.Join(g.dir, "consul-agent-ca")
	mustRun(g.t, m.dir, "consul", "tls", "cert", "create", "-"+kind, "-ca", ca+".pem", "-key", ca+"-key.pem", "-additional-ipaddress", m.address)
	certificate := filepath.Join(m.dir, "dc1-"+kind+"-consul-0")
	g.write(m.dir+"/etc/consul.d/consul.hcl", fmt.Sprintf(machineConfig, isServer, expect, name, m.address, m.dir, g.network, g.dir, certificate, tokens))
	return m
}

func (g *guide) write(path, text string) {
	g.t.Helper()
	err := os.MkdirAll(filepath.Dir(path), 0o700)
	if err == nil {
		err = os.WriteFile(path, []byte(text), 0o600)
	}
	if err != nil {
		g.t.Fatal(err)
	}
}

// configureHoldfast edits the copy of a machine's configuration as the guide describes: it changes data_dir and retry_join.
func (g *guide) configureHoldfast(m *machine) {
	g.t.Helper()
	g.run(m, g.block("cp -r")...)
	path := m.dir + "/etc/holdfast.d/consul.hcl"
	text, err := os.ReadFile(path)
	if err != nil {
		g.t.Fatal(err)
	}
	g.write(path, strings.NewReplacer(m.dir+`/consul"`, m.dir+`/holdfast"`, fmt.Sprintf(`["%[1]s11", "%[1]s12", "%[1]s13"]`, g.network), fmt.Sprintf(`["%[1]s1", "%[1]s2", "%[1]s3"]`, g.network)).Replace(string(text)))
}

// awaitHealthy waits until a node lists the given number of healthy instances of a service.
func (m *machine) awaitHealthy(t *testing.T, token, service string, want int) {
	t.Helper()
	var last string
	wait.Within(t, patience, fmt.Sprintf("%s lists %d instances of %s", m.name, want, service), func() bool {
		r, err := m.try(http.MethodGet, "/v1/health/service/"+service+"?passing", token, "")
		last = fmt.Sprint(r.status, " ", r.body, err)
		return strings.Count(r.body, `"serfHealth"`) == want
	}, &last)
}

// TestMigrationGuide migrates with an outage, there and back, with three servers and two client nodes, TLS and
// default deny. Every token that the applications use has a templated policy.
func TestMigrationGuide(t *testing.T) {
	t.Parallel()
	if isOldConsul(t) {
		t.Skip("it uses the configuration keys and ACL features of Consul 1.21")
	}
	g := readGuide(t)
	g.run(nil, "consul tls ca create", "consul tls cert create -cli", "cp consul-agent-ca.pem consul-ca.pem", "cp consul-agent-ca.pem ca.crt",
		"cp dc1-cli-consul-0.pem client.ops.crt", "cp dc1-cli-consul-0-key.pem client.ops.key")
	g.write(g.dir+"/consul.token", rootToken)
	g.write(g.dir+"/holdfast.token", rootToken)
	serverTokens := fmt.Sprintf("initial_management = %q, agent = %[1]q", rootToken)

	var old, servers, clients []*machine
	for i := 1; i <= 3; i++ {
		old = append(old, g.newMachine(fmt.Sprint("old", i), 10+i, true, serverTokens))
		g.serve(old[i-1], []string{"consul agent -config-dir /etc/consul.d"})
	}
	consul := old[0]
	consul.awaitHealthy(t, rootToken, "consul", 3)
	template := func(name, variable string) string {
		return fmt.Sprintf(`"TemplatedPolicies": [{"TemplateName": "builtin/%s", "TemplateVariables": {"Name": %q}}]`, name, variable)
	}
	consul.create(t, http.MethodPut, "/v1/acl/policy", `{"Name": "team/web", "Rules": "key_prefix \"web/\" { Policy = \"write\" }\nidentity_prefix \"\" { policy = \"read\" }"}`)
	consul.create(t, http.MethodPut, "/v1/acl/role", `{"Name": "web", "Policies": [{"Name": "team/web"}], `+template("service", "web")+"}")
	web := consul.create(t, http.MethodPut, "/v1/acl/token", `{"Roles": [{"Name": "web"}], "ExpirationTTL": "720h"}`)
	consul.create(t, http.MethodPost, "/v1/query", fmt.Sprintf(`{"Name": "web", "Token": %q, "Service": {"Service": "web"}}`, web.SecretID))
	public, bearer := signedJWT(t)
	addLogin := func(to *machine, method, service string) {
		to.create(t, http.MethodPut, "/v1/acl/auth-method", fmt.Sprintf(`{"Name": %q, "Type": "jwt", "MaxTokenTTL": "168h", "Config": {"JWTValidationPubKeys": [%q]}}`, method, public))
		to.create(t, http.MethodPut, "/v1/acl/binding-rule", fmt.Sprintf(`{"AuthMethod": %q, "BindType": "templated-policy", "BindName": "builtin/service", "BindVars": {"Name": %q}}`, method, service))
	}
	addLogin(consul, "before", "web")
	for i := 1; i <= 2; i++ {
		name := fmt.Sprint("web", i)
		agent := consul.create(t, http.MethodPut, "/v1/acl/token", "{"+template("node", name)+"}")
		m := g.newMachine(name, 20+i, false, fmt.Sprintf("agent = %q", agent.SecretID))
		g.write(m.dir+"/etc/consul.d/web.hcl", fmt.Sprintf("service { name = \"web\", port = 8080, token = %q }\n", web.SecretID))
		g.serve(m, []string{"consul agent -config-dir /etc/consul.d"})
		clients = append(clients, m)
	}
	// expectWorking checks through each client node what the applications do, and then changes the key.
	expectWorking := func(value, next string, methods ...string) {
		t.Helper()
		for _, m := range clients {
			m.awaitHealthy(t, web.SecretID, "web", 2)
			expectText(t, m.must(t, http.MethodGet, "/v1/kv/web/state?raw", web.SecretID, ""), value)
			expectText(t, m.must(t, http.MethodGet, "/v1/query/web/execute", "", ""), `"web1"`, `"web2"`)
			expectText(t, m.must(t, http.MethodGet, "/v1/acl/token/"+web.AccessorID, rootToken, ""), web.SecretID)
			m.expectStatus(t, "/v1/kv/web/state", "", http.StatusForbidden)
			m.expectStatus(t, "/v1/kv/other", web.SecretID, http.StatusForbidden)
			for _, method := range methods {
				expectText(t, m.must(t, http.MethodPost, "/v1/acl/login", "", fmt.Sprintf(`{"AuthMethod": %q, "BearerToken": %q}`, method, bearer)), "builtin/service")
			}
		}
		clients[0].must(t, http.MethodPut, "/v1/kv/web/state", web.SecretID, next)
	}
	consul.must(t, http.MethodPut, "/v1/kv/web/state", web.SecretID, "first")
	expectWorking("first", "before the copy", "before")

	for i := 1; i <= 3; i++ {
		m := g.newMachine(fmt.Sprint("new", i), i, true, serverTokens)
		g.configureHoldfast(m)
		g.serve(m, g.block("holdfast validate"))
		servers = append(servers, m)
	}
	servers[0].awaitHealthy(t, rootToken, "consul", 3)
	expectText(t, g.run(nil, g.block("migrate -dry-run")...), "consul_acl_token_secret_id", "stored_token", "nothing was written")
	follow, keyboard := g.start(nil, g.block("-follow")[0])
	wait.Within(t, patience, "the migration follows changes", func() bool { return strings.Contains(follow.Output(), "press Enter") })
	clients[1].must(t, http.MethodPut, "/v1/kv/web/state", web.SecretID, "during the copy")
	for _, m := range old {
		m.fence(t, m.dir+"/etc/consul.d")
	}
	fmt.Fprintln(keyboard)
	expectText(t, g.await(follow), "The migration is complete")
	for _, m := range clients {
		g.configureHoldfast(m)
		g.run(m, "consul leave")
		g.await(m.process)
		g.serve(m, g.block("-server=false"))
	}
	expectWorking("during the copy", "in Holdfast", "before")
	expectText(t, g.run(nil, "holdfast status"), "acl.secret_storage")

	addLogin(clients[0], "after", "api")
	later := clients[0].create(t, http.MethodPut, "/v1/acl/token", `{"ExpirationTTL": "8760h", `+template("service", "api")+"}")
	for _, m := range old {
		removeFence(t, m.dir+"/etc/consul.d")
	}
	seen := clients[0].indexOf(t, "/v1/kv/web/state")
	t.Log(g.run(nil, g.block("-reverse -overwrite")...))
	if index := consul.indexOf(t, "/v1/kv/web/state"); index <= seen {
		t.Errorf("the index went from %d to %d", seen, index)
	}
	for _, m := range clients {
		m.stop(syscall.SIGTERM)
		g.serve(m, []string{"consul agent -config-dir /etc/consul.d"})
	}
	for _, m := range servers {
		m.stop(syscall.SIGTERM)
	}
	expectWorking("in Holdfast", "back in Consul", "before", "after")
	clients[1].must(t, http.MethodPut, "/v1/agent/service/register", later.SecretID, `{"Name": "api"}`)

	g.block("holdfast import") // an alternative, which TestImportSnapshot covers
	// The move without an outage needs root, so test/move covers it.
	for _, step := range []string{"migrate -prepare", "holdfast redirect", "-status", "-switch\n", "-switch -reverse", "-finalize"} {
		g.block(step)
	}
	if len(g.blocks) > 0 {
		t.Errorf("the test does not run these blocks of the guide: %q", slices.Collect(maps.Values(g.blocks)))
	}
}
