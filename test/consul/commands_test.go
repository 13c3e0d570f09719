// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package consul

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/consul/sdk/freeport"

	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// A step is one line of Consul's command line, which has to succeed.
type step struct {
	line string // without "consul"; $NAME is a variable
	want string // a regular expression for the output; a named group sets a variable
	mode stepMode
}

type stepMode int

const (
	once       stepMode = iota
	recentOnly          // Consul 1.7 has the command, but not this form of it
	repeated            // until it succeeds, because it depends on gossip, an election or the sync of a service
	streaming           // it does not exit
)

// commandSteps run in this order, through the client node c1 of the servers n1 to n3.
var commandSteps = []step{
	{"version", "^Consul v", once},
	{"keygen", `^(?P<KEY>\S{44})`, once},
	{"validate agent.hcl", "is valid", once},
	{"tls ca create", "consul-agent-ca.pem", once},
	{"tls cert create -server", "dc1-server-consul-0.pem", once},
	{"troubleshoot ports -host 127.0.0.1 -ports $HTTP_PORT", "is open", once},

	{"join 127.0.0.2:$SERVER_PORT", "Successfully joined", once},
	{"members", `(?s)n1 .*alive +server.*n3 .*c1 .*alive +client`, repeated},
	{"members -wan", `n2\.dc1`, once},
	{"info", "goroutines", once},
	{"reload", "reload triggered", once},
	{"rtt n1", "n1 <-> c1", repeated},
	{"rtt -wan n1.dc1 n2.dc1", "WAN", once},
	{"keyring -install $KEY", "", once},
	{"keyring -use $KEY", "", once},
	{"keyring -remove " + gossipKey, "", repeated},
	{"keyring -list", `\[4/4\]`, repeated},
	{"event -name deploy v2", "Event ID", once},
	{"watch -type event -name deploy", `"Name": "deploy"`, repeated},
	{"monitor -log-level trace", `\[(TRACE|DEBUG|INFO|WARN)\]`, streaming},

	{"kv put -flags 7 app/a 1", "Success", once},
	{"kv get app//a", "^1\n", once},
	{"kv get -detailed -recurse app/", "Flags +7", once},
	{"kv import @keys.json", "Imported: app/b", once},
	{"kv export app/", `"key": "app/b"`, once},
	{"watch -type keyprefix -prefix app/", `"Key": "app/b"`, once},
	{"lock -child-exit-code jobs echo held", "held", once},
	{"lock -n 2 -child-exit-code pool echo held", "held", once},
	{"snapshot save saved.snap", "Saved and verified", once},
	{"kv delete -recurse app/", "Success", once},
	{"snapshot restore saved.snap", "Restored", once},
	{"kv get -keys app/", "app/a\napp/b", repeated},

	{"services register -name web -port 80 -tag v1", "Registered", once},
	{"catalog datacenters", "^dc1\n", once},
	{"catalog services -tags", "web +v1", repeated},
	{"catalog nodes -detailed -service web", "c1 ", once},
	{"watch -type service -service web", `"Port": 80`, repeated},
	{"operator usage instances", "Billable Service Instances Total: 1", once},
	{"maint -enable -service web -reason deploy", "now enabled", once},
	{"maint", "Reason: deploy", once},
	{"maint -disable -service web", "now disabled", once},
	{"services deregister -id web", "Deregistered", once},

	{"acl bootstrap -http-addr $UNUSED_CLUSTER -token anonymous", "global-management", once},
	{"acl policy create -name app -rules @rules.hcl", `ID: +(?P<POLICY>\S+)`, once},
	{"acl policy update -id $POLICY -description changed", "changed", once},
	{"acl policy read -name app", "key_prefix", once},
	{"acl policy read -name builtin/global-read-only", "key_prefix", once},
	{"acl policy list", "app:", once},
	{"acl templated-policy list", "builtin/dns", once},
	{"acl templated-policy read -name builtin/service", "Name: String", once},
	{"acl templated-policy preview -name builtin/service -var name:web", `service "web"`, once},
	{"acl role create -name app -policy-name app -service-identity web", `ID: +(?P<ROLE>\S+)`, once},
	{"acl role update -id $ROLE -description changed", "changed", once},
	{"acl role read -name app", "web", once},
	{"acl role list", "app:", once},
	{"acl token create -role-name app", `AccessorID: +(?P<TOKEN>\S+)\s+SecretID: +(?P<SECRET>\S+)`, once},
	{"acl token create -templated-policy builtin/node -var name:c1 -expires-ttl 720h", "builtin/node", recentOnly},
	{"acl token update -id $TOKEN -description changed -role-name app", "changed", once},
	{"acl token read -self -token $SECRET", "changed", repeated},
	{"acl token read -accessor-id $TOKEN -expanded", `key_prefix "app/"`, recentOnly},
	{"acl token clone -id $TOKEN -description clone", "clone", once},
	{"acl token list", "clone", once},
	{"acl set-agent-token default $SECRET", "set successfully", once},
	{"acl auth-method create -name k8s -type kubernetes -kubernetes-host https://127.0.0.1:1 -kubernetes-ca-cert @consul-agent-ca.pem -kubernetes-service-account-jwt " + serviceAccountJWT, "k8s", once},
	{"acl auth-method update -name k8s -description changed", "changed", once},
	{"acl auth-method read -name k8s", "127.0.0.1:1", once},
	{"acl auth-method list", "k8s:", once},
	{"acl auth-method delete -name k8s", "deleted", once},
	{"acl binding-rule create -method jwt -bind-type role -bind-name app", `ID: +(?P<RULE>\S+)`, once},
	{"acl binding-rule update -id $RULE -description changed", "changed", once},
	{"acl binding-rule read -id $RULE", "changed", once},
	{"acl binding-rule list", "changed", once},
	{"login -method jwt -bearer-token-file bearer -token-sink-file login", "", once},
	{"logout -token-file login", "", once},
	{"acl binding-rule delete -id $RULE", "deleted", once},
	{"acl token delete -id $TOKEN", "deleted", once},
	{"acl role delete -name app", "deleted", once},
	{"acl policy delete -name app", "deleted", once},

	{"debug -duration 10s -interval 5s -archive=false -output debug", "Saved debug archive", once},
	{"operator autopilot set-config -last-contact-threshold 200ms -max-trailing-logs 250", "updated", once},
	{"operator autopilot get-config", "LastContactThreshold = 200ms\nMaxTrailingLogs = 250", once},
	{"operator autopilot state", "Healthy: +true", repeated},
	{"operator raft list-peers", "(?s)(true.*){3}", once},
	{"operator raft transfer-leader", "Success", repeated},
	{"leave -http-addr 127.0.0.3:$HTTP_PORT", "Graceful leave complete", once},
	{"force-leave n3", "", repeated},
	{"operator raft remove-peer -address 127.0.0.3:$SERVER_PORT", "Removed peer", repeated},
	{"leave", "Graceful leave complete", once},
}

const gossipKey = "MDEyMzQ1Njc4OWFiY2RlZg=="

// TestCommandLine takes the list of commands from the Consul on PATH. Each is either run against Holdfast, or listed in the
// reference with the reason why it does not work.
func TestCommandLine(t *testing.T) {
	t.Parallel()
	commands, unsupported, old := subcommands(t, nil), unsupportedCommands(t), isOldConsul(t)
	for _, name := range commands {
		runs := slices.ContainsFunc(commandSteps, func(s step) bool { return isCommand(s.line, name) })
		if listed := slices.ContainsFunc(unsupported, func(group string) bool { return isCommand(name, group) }); runs == listed {
			t.Errorf("consul %s: has a step: %t, is listed as unsupported: %t", name, runs, listed)
		}
	}
	sh := newShell(t)
	for _, s := range commandSteps {
		if slices.ContainsFunc(commands, func(name string) bool { return isCommand(s.line, name) }) && (!old || s.mode != recentOnly) {
			sh.run(t, s)
		} else if !old {
			t.Errorf("Consul has no command for %q", s.line)
		}
	}
	for _, name := range []string{"*/*.prof", "metrics.json", "profile.prof", "trace.out", "host.json", "agent.json"} { // consul debug succeeds without them
		found, _ := filepath.Glob(filepath.Join(sh.dir, "debug", name))
		if len(found) == 0 && (!old || name == "agent.json") {
			t.Errorf("consul debug did not write %s", name)
		}
	}
}

// isCommand reports whether a line starts with the words of a command.
func isCommand(line, name string) bool { return strings.HasPrefix(line+" ", name+" ") }

var (
	commandListRE = regexp.MustCompile(`(?s)\n(Available commands are|Subcommands):\n(.*)`)
	commandNameRE = regexp.MustCompile(`(?m)^    ([a-z-]+)\s`)
)

// subcommands returns the commands below a command, except those that only group others.
func subcommands(t *testing.T, parent []string) (all []string) {
	t.Helper()
	help, _ := command(program(t, "consul"), append(slices.Clone(parent), "--help")...).CombinedOutput() // the exit status varies
	list := commandListRE.FindSubmatch(help)
	if list == nil && parent == nil {
		t.Fatalf("no commands in:\n%s", help)
	}
	if list == nil {
		return []string{strings.Join(parent, " ")}
	}
	for _, m := range commandNameRE.FindAllSubmatch(list[2], -1) {
		all = append(all, subcommands(t, append(slices.Clone(parent), string(m[1])))...)
	}
	return all
}

// unsupportedCommands returns the commands in the first column of the reference's table, from the rows that give a reason.
func unsupportedCommands(t *testing.T) (all []string) {
	t.Helper()
	page, err := os.ReadFile("../../docs/reference/consul-api.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range regexp.MustCompile(`(?m)^\| (.+?) \| \S.* \|$`).FindAllStringSubmatch(string(page), -1) {
		for _, name := range regexp.MustCompile("`consul ([a-z -]+)`").FindAllStringSubmatch(row[1], -1) {
			all = append(all, name[1])
		}
	}
	return all
}

// A shell runs steps in a directory with the files that they read.
type shell struct {
	dir       string
	client    *server
	variables map[string]string
}

// newShell starts three servers and a client node, with default-deny ACLs and encrypted gossip.
func newShell(t *testing.T) *shell {
	t.Helper()
	p, issuer := freeport.GetN(t, 2), testca.NewIssuer(t)
	sh := &shell{dir: t.TempDir(), variables: map[string]string{
		"SERVER_PORT": fmt.Sprint(p[0]), "HTTP_PORT": fmt.Sprint(p[1]), "UNUSED_CLUSTER": startHoldfast(t, "acl { enabled = true }").http,
	}}
	for i, name := range []string{"n1", "n2", "n3", "c1"} {
		host, role := fmt.Sprint("127.0.0.", i+1), "server = true\nbootstrap_expect = 3"
		if name == "c1" {
			role = "server = false"
		}
		config := writeFile(t, "node.hcl", agentACLConfig+fmt.Sprintf(`
%s
node_name = %q
bind_addr = %q
client_addr = %[3]q
data_dir = %q
encrypt = %q
retry_join = ["127.0.0.1:%d"]
ports { server = %[6]d, http = %d }
`, role, name, host, t.TempDir(), gossipKey, p[0], p[1]))
		sh.client = &server{process: startEngine(t, config), http: fmt.Sprint(host, ":", p[1])}
	}
	wait.Within(t, patience, "all nodes are in the catalog", func() bool {
		r, err := sh.client.try(http.MethodGet, "/v1/health/state/passing", rootToken, "")
		return err == nil && strings.Count(r.body, `"serfHealth"`) == 4
	})
	method, err := json.Marshal(map[string]any{"Name": "jwt", "Type": "jwt", "Config": issuer.Config(nil)})
	if err != nil {
		t.Fatal(err)
	}
	sh.client.must(t, http.MethodPut, "/v1/acl/auth-method", rootToken, string(method))
	for name, text := range map[string]string{
		"agent.hcl": "data_dir = \"data\"\nbind_addr = \"127.0.0.1\"",
		"keys.json": `[{"key": "app/b", "value": "Mg=="}]`,
		"rules.hcl": `key_prefix "app/" { policy = "read" }`,
		"bearer":    issuer.Sign(map[string]any{"sub": "web"}),
	} {
		if err := os.WriteFile(filepath.Join(sh.dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return sh
}

func (sh *shell) run(t *testing.T, s step) {
	t.Helper()
	args, want := strings.Fields(os.Expand(s.line, func(name string) string { return sh.variables[name] })), regexp.MustCompile(s.want)
	consul := func() *exec.Cmd {
		cmd := command(program(t, "consul"), args...)
		cmd.Dir, cmd.Env = sh.dir, append(cmd.Env, "CONSUL_HTTP_ADDR="+sh.client.http)
		if !slices.Contains(args, "-token-file") { // the variable would take precedence
			cmd.Env = append(cmd.Env, "CONSUL_HTTP_TOKEN="+rootToken)
		}
		return cmd
	}
	var result string
	succeeds := func() bool {
		out, err := consul().CombinedOutput()
		result = fmt.Sprintf("%v\n%s", err, out)
		groups := want.FindStringSubmatch(string(out))
		for i, value := range groups {
			sh.variables[want.SubexpNames()[i]] = value
		}
		return err == nil && groups != nil
	}
	switch what := fmt.Sprintf("consul %s prints %q", s.line, s.want); s.mode {
	case streaming:
		p := background(t, consul())
		wait.Within(t, patience, what, func() bool {
			sh.client.must(t, http.MethodPut, "/v1/agent/reload", rootToken, "") // writes to the log
			return want.MatchString(p.Output())
		})
		p.stop(syscall.SIGINT)
	case repeated:
		wait.Within(t, patience, what, succeeds, &result)
	default:
		if !succeeds() {
			t.Errorf("want that %s, got: %s", what, result)
		}
	}
}
