// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package docs

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

var (
	issueForServers  = toRun(guide("systemd"), "cert create-ca")
	installServer    = toRun(guide("systemd"), "useradd")
	createFirstToken = toRun(guide("systemd"), "acl bootstrap")
)

// TestSystemdGuide follows the guide with a directory for each machine, and as the test's own user. systemd only verifies
// the unit, and the test starts its ExecStart.
func TestSystemdGuide(t *testing.T) {
	t.Parallel()
	network := fmt.Sprintf("127.46.%d.", 1+rand.IntN(250))
	workstation := newShell(t, "systemd-analyze")
	workstation.replace("10.0.0.", network)
	workstation.follow(issueForServers)

	var servers []*shell
	for i, name := range []string{"a", "b", "c"} {
		address := fmt.Sprint(network, i+1)
		s := newShell(t)
		s.replace(`node_name = "a"`, fmt.Sprintf("node_name = %q", name), `bind_addr = "10.0.0.1"`, fmt.Sprintf("bind_addr = %q", address),
			"10.0.0.", network, "/etc/", s.dir+"/etc/", "/srv/", s.dir+"/srv/", "/usr/local/bin/holdfast", s.run("command -v holdfast"),
			"holdfast:", s.run("id -u"))
		s.run(fmt.Sprintf("export HOLDFAST_HTTP_ADDR=%[1]s:8500 NODE_HTTP_ADDR=%[1]s:8500", address))
		s.run("mkdir -p etc/systemd/system && cp -r " + workstation.dir + "/" + name + " certs")
		unit := s.localize(ref{guide("systemd"), "[Service]"}.find(t).Text)
		s.write("holdfast-engine.service", unit)
		s.write("engine.hcl", s.localize(ref{guide("systemd"), "bootstrap_expect"}.find(t).Text))
		s.follow(installServer)
		// An unknown key is only a warning, and so are the faults of the machine's own units.
		if out := s.run("systemd-analyze verify etc/systemd/system/holdfast-engine.service 2>&1"); strings.Contains(out, "holdfast-engine") {
			t.Errorf("systemd objects to the unit:\n%s", out)
		}
		s.start(capture(t, unit, `ExecStart=(.*)`))
		servers = append(servers, s)
	}

	first := servers[0]
	first.until(prints("holdfast status", "health: healthy, failure tolerance 1"))
	first.follow(createFirstToken)
	first.expect("stat -c %a management.token", "600")
	for _, s := range servers[1:] {
		s.until("holdfast kv get -stale -token-file " + first.dir + "/management.token greeting | grep -x hello")
		s.run(prints("holdfast kv put greeting anonymous", "Permission denied"))
		s.expect("curl -sSf $HOLDFAST_HTTP_ADDR/_status/stores | jq -r '.stores[0].failover.mode'", "side-disk")
	}

	checkBeforeReload := capture(t, first.run("cat holdfast-engine.service"), `ExecReload=(.*)`)
	first.run(checkBeforeReload)
	first.run("echo 'ports {' >> etc/holdfast/engine.hcl && ! " + checkBeforeReload)
}
