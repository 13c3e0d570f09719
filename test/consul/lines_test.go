// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package consul

import (
	"encoding/json"
	"flag"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
)

var lineRounds = flag.Int("line-rounds", 7, "number of lines that TestDifferentialCommands generates from each pattern")

const (
	anyKey     = "{|/}{app|app/a|app/db/b|other}"
	anyPrefix  = "{|/}{app|app/|app/db|none}"
	anAccessor = "6a1253d2-1785-44fd-91c2-f8e78c745511"
)

// linePatterns run in this order in each round. {a|b} is a random choice, and $ID is the last ID that a line has printed.
var linePatterns = []string{
	"{version|--version|info|unheard|kv unheard|kv get -unheard k}",
	"kv import {|-prefix=app|-prefix=copy/} @keys.json",
	"kv put {|-flags=7|-cas -modify-index=0|-base64|-acquire} " + anyKey + " {|dg==}",
	"kv get {|-base64|-detailed|-stale} " + anyKey,
	"kv get {-keys|-keys -separator=|-keys -recurse|-recurse|-recurse -detailed} " + anyPrefix,
	"kv export " + anyPrefix,
	"watch {-type=key -key=/app/a|-type=keyprefix -prefix=/app/|-type=key -key=none}",
	"kv delete {|-recurse|-recurse|-cas|-modify-index=1} " + anyKey,
	"kv get -recurse",
	"lock {|-child-exit-code|-shell=false} {|/}jobs {false|echo a && echo b}",
	"kv delete -recurse /jobs",
	"members {||-status=ali|-status=failed|-detailed}",
	"catalog nodes {|-service=web|-service=none|-node-meta=rack=r1|-filter=Node==ext|-stale|-detailed}",
	"catalog services -node-meta=rack={r1|r1|r2} {|-tags}",
	"catalog datacenters {|extra}",
	"services register -name=api {|-port=80 -tag=v1}",
	"maint {-enable|-enable -service=api -reason=deploy|-enable -disable}",
	"maint",
	"maint -disable",
	"services deregister -id=api",
	"acl policy create -name=p -rules=@rules.hcl {|-description=d|-valid-datacenter=dc1} {|-meta}",
	"acl policy update -id=$ID {-description=e|-name=p -no-merge|-valid-datacenter=dc2}",
	"acl policy read {-name=p|-id=$ID|-name=none|} {||-format=json}",
	"acl role create -name=r -policy-name=p {|-service-identity=web:dc1|-node-identity=n:dc1}",
	"acl role update -id=$ID {-policy-name=global-management|-service-identity=web} {|-name=r -no-merge}",
	"acl role {list|read -name=r} {|-meta}",
	"acl token create -accessor=" + anAccessor + " -policy-name=p {|-local|-expires-ttl=1h|-secret=" + nodeID + "} {|-templated-policy=builtin/dns}",
	"acl token update -accessor-id=6a1253d2 {-append-policy-name=global-management|-append-role-name=r|-merge-policies -policy-name=global-management|-append-service-identity=db}",
	"acl token read {-accessor-id=" + anAccessor + "|-id=6a1253d2|-id=ffffffff} {|-meta}",
	"acl {token|policy} list",
	"acl binding-rule create -method=jwt -bind-name=web {|-bind-type=role} {|-meta}",
	"acl binding-rule {list|read -id=$ID}",
	"acl binding-rule delete -id=$ID",
	"acl token delete -accessor-id=" + anAccessor,
	"acl role delete -name=r",
	"acl policy delete -name=p",
	"operator autopilot set-config -max-trailing-logs={100|300} -last-contact-threshold=1s -server-stabilization-time=5s -cleanup-dead-servers={true|false}",
	"operator autopilot get-config",
	"{operator raft list-peers|operator autopilot state|snapshot save saved.snap|reload|event -name=deploy}",
	"validate {agent.hcl|-quiet agent.hcl|-quiet typo.hcl}",
	"tls ca create",
	"tls cert create {-server|-client|-cli|-client -dc=dc2|}",
}

var lineFiles = map[string]string{
	"agent.hcl": `data_dir = "data" bind_addr = "127.0.0.1"`,
	"typo.hcl":  `data_dir = "data" bind_addr = "127.0.0.1" retry_joins = ["127.0.0.1"]`,
	"keys.json": `[{"key": "app/a", "value": "MQ=="}, {"key": "app/db/b", "flags": 3, "value": "Mg=="}, {"key": "app/dir/", "value": ""}]`,
	"rules.hcl": `key_prefix "app/" { policy = "read" }`,
}

var (
	choiceRE    = regexp.MustCompile(`\{[^}]*\}`)
	printedIDRE = regexp.MustCompile(`(?m)^ID: +(\S+)`)
	// volatileRE matches what also differs between two clusters of Consul, hidden secrets and MinQuorum.
	volatileRE = regexp.MustCompile(`(?m)((?:Index"?:?|Time:|Hash:|MinQuorum =) +)\S.*$|[0-9a-f]{8}-[0-9a-f-]{27}|<hidden>|(127\.0\.0\.1:)\d+|\b1\.2\d\.\d\b`)
	lineEndRE  = regexp.MustCompile(`(?m) +$`)
)

// A commandSide is one program under the name consul, with its own server and directory.
type commandSide struct {
	*server
	path, dir, lastID string
}

func newCommandSide(t *testing.T, name string, s *server) *commandSide {
	t.Helper()
	side := &commandSide{server: s, path: program(t, name), dir: t.TempDir()}
	for file, text := range lineFiles {
		if err := os.WriteFile(filepath.Join(side.dir, file), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s.must(t, http.MethodPut, "/v1/catalog/register", rootToken,
		`{"Node": "ext", "Address": "127.0.0.9", "NodeMeta": {"rack": "r1"}, "Service": {"Service": "web", "Tags": ["v2", "v1"]}}`)
	method, err := json.Marshal(map[string]any{"Name": "jwt", "Type": "jwt", "Config": testca.NewIssuer(t).Config(nil)})
	if err != nil {
		t.Fatal(err)
	}
	s.must(t, http.MethodPut, "/v1/acl/auth-method", rootToken, string(method))
	return side
}

func (s *commandSide) run(t *testing.T, line string) (code int, stdout, stderr string) {
	t.Helper()
	cmd := command(s.path, strings.Fields(strings.ReplaceAll(line, "$ID", s.lastID))...)
	cmd.Args[0] = profile.ConsulName
	cmd.Dir = s.dir
	cmd.Env = append(cmd.Env, "CONSUL_HTTP_ADDR="+s.http, "CONSUL_HTTP_TOKEN="+rootToken)
	var messages strings.Builder
	cmd.Stderr = &messages
	out, err := cmd.Output()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	if m := printedIDRE.FindSubmatch(out); m != nil {
		s.lastID = string(m[1])
	}
	return cmd.ProcessState.ExitCode(), string(out), messages.String()
}

func masked(output string) string {
	return lineEndRE.ReplaceAllString(volatileRE.ReplaceAllString(output, "${1}${2}*"), "")
}

// TestDifferentialCommands runs the same random command lines with both programs. Their exit codes must be equal, and so must
// the output of a successful line, unless profile.Deviations lists it. JSON must then still have the same content.
func TestDifferentialCommands(t *testing.T) {
	t.Parallel()
	if isOldConsul(t) {
		t.Skip("the profile follows the command line of Consul 1.21")
	}
	const config = nodeIDConfig + agentACLConfig
	consul := newCommandSide(t, "consul", startConsul(t, config))
	holdfast := newCommandSide(t, "holdfast", startHoldfast(t, config))
	random := rand.New(rand.NewPCG(1, 0))
	var lines [][]string // by pattern and round
	for _, pattern := range linePatterns {
		lines = append(lines, linesOf(random, pattern, *lineRounds))
	}
	succeeded := make([]bool, len(lines))
	for round := range *lineRounds {
		for i := range lines {
			if compareLine(t, consul, holdfast, lines[i][round]) {
				succeeded[i] = true
			}
		}
	}
	for i, pattern := range linePatterns {
		if !succeeded[i] {
			t.Errorf("no line of %q has succeeded, so no output was compared", pattern)
		}
	}
}

// linesOf returns n lines of a pattern. Each alternative occurs once before any is repeated.
func linesOf(random *rand.Rand, pattern string, n int) []string {
	lines := slices.Repeat([]string{pattern}, n)
	for _, choice := range choiceRE.FindAllString(pattern, -1) {
		all := strings.Split(strings.Trim(choice, "{}"), "|")
		for i := range lines {
			if i%len(all) == 0 {
				random.Shuffle(len(all), reflect.Swapper(all))
			}
			lines[i] = strings.Replace(lines[i], choice, all[i%len(all)], 1)
		}
	}
	return lines
}

// compareLine runs a line with both programs, and reports whether it has succeeded with Consul.
func compareLine(t *testing.T, consul, holdfast *commandSide, line string) bool {
	t.Helper()
	wantCode, want, theirs := consul.run(t, line)
	gotCode, got, ours := holdfast.run(t, line)
	deviates := slices.ContainsFunc(profile.Deviations, func(d profile.Deviation) bool {
		return d.Lines != "" && regexp.MustCompile(d.Lines).MatchString(line)
	})
	wantTree, isJSON := decode(want)
	switch {
	case gotCode != wantCode:
		t.Errorf("consul %s: exit code %d (%.200s), want %d (%.200s)", line, gotCode, ours, wantCode, theirs)
	case gotCode != 0:
		if got+ours == "" && theirs != "" {
			t.Errorf("consul %s fails without a message, and Consul with %.200s", line, theirs)
		}
	case deviates && isJSON:
		gotTree, _ := decode(got)
		compareJSON("", wantTree, gotTree, func(at string, a, b any) {
			omitted := b == nil && regexp.MustCompile(emptyJSON).MatchString(encode(a))
			if !omitted && at != ".Hash" && masked(encode(a)) != masked(encode(b)) {
				t.Errorf("consul %s: %s is %s, want %s", line, at, encode(b), encode(a))
			}
		})
	case deviates && got != "":
	case masked(got) != masked(want):
		t.Errorf("consul %s (-Consul +Holdfast):\n%s", line, cmp.Diff(masked(want), masked(got)))
	}
	return wantCode == 0
}
