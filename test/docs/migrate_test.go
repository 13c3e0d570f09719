// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package docs

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
)

// migrationRules has the procedures with an outage. Package move runs the guide's other commands.
const migrationRules = "docs/reference/migration.md"

var (
	planMigration  = toRun(guide("migrate-from-consul"), "migrate -dry-run")
	migrate        = toRun(migrationRules, "-follow")
	importSnapshot = toRun(migrationRules, "holdfast import")
	migrateBack    = toRun(migrationRules, "migrate -reverse")
)

const (
	consulToken = "7b0e5c1a-52d4-4c0b-9f3e-6a1d2c8e4f70"
	fenceFile   = "zz-fence.hcl"
)

// startConsul starts Consul with TLS and default-deny ACLs. It returns a shell whose consul command is connected to it.
func startConsul(t *testing.T, address string) *shell {
	t.Helper()
	s := newShell(t, "consul")
	s.run("consul tls ca create && consul tls cert create -server -additional-ipaddress=" + address)
	s.write("consul.hcl", fmt.Sprintf(`
server = true
bootstrap_expect = 1
node_name = "consul"
bind_addr = %[1]q
client_addr = %[1]q
data_dir = "data"
disable_update_check = true
performance { raft_multiplier = 1 }
ports { https = 8501, http = -1, dns = -1, serf_wan = -1 }
cert_file = "dc1-server-consul-0.pem"
key_file = "dc1-server-consul-0-key.pem"
acl { enabled = true, default_policy = "deny", tokens { master = %[2]q } }
`, address, consulToken))
	s.write(fenceFile, "")
	s.start("consul agent -config-file consul.hcl -config-file " + fenceFile)
	s.run(fmt.Sprintf("export CONSUL_HTTP_ADDR=https://%s:8501 CONSUL_CACERT=consul-agent-ca.pem CONSUL_HTTP_TOKEN=%s", address, consulToken))
	return s
}

// canBeFenced reports whether the shell's Consul is 1.16 or later.
func canBeFenced(t *testing.T, consul *shell) bool {
	t.Helper()
	minor, err := strconv.Atoi(capture(t, consul.run("consul version"), `Consul v1\.(\d+)`))
	if err != nil {
		t.Fatal(err)
	}
	return minor >= 16
}

func TestMigration(t *testing.T) {
	t.Parallel()
	c := newCluster(t, threeServers)
	s := c.secure()
	address := strings.TrimSuffix(c.address("a"), ".1") + ".200" // unused, in the cluster's own network
	consul := startConsul(t, address)
	consul.until("consul kv put app/greeting migrated")
	s.replace("consul.internal", address)
	s.write("consul.token", consulToken)
	s.run("cp management.token holdfast.token && cp " + consul.dir + "/consul-agent-ca.pem consul-ca.pem")

	s.follow(planMigration)
	s.fails("holdfast kv get app/greeting")
	if canBeFenced(t, consul) {
		consul.write(fenceFile, ref{migrationRules, "write_rate"}.find(t).Text)
		consul.run("consul reload")
	} else {
		s.replace("readable -follow", "readable -follow -allow-unfenced")
	}
	s.answer = ""
	s.follow(migrate)
	s.answer = "yes"
	s.expect("holdfast kv get -token-file consul.token app/greeting", "migrated")

	s.run("holdfast kv delete app/greeting")
	s.follow(importSnapshot)
	s.expect("holdfast kv get app/greeting", "migrated")

	s.run("holdfast kv put app/greeting changed")
	consul.write(fenceFile, "")
	s.follow(migrateBack)
	consul.expect("consul kv get app/greeting", "changed")
}
