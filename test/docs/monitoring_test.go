// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package docs

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

const monitoringPage = "examples/monitoring/README.md"

var (
	showPlacement      = toRun(guide("regions"), "holdfast status")
	transferLeader     = toRun(guide("regions"), "transfer-leader")
	startPrometheus    = toRun(monitoringPage, "prometheus --config.file")
	createMetricsToken = toRun(monitoringPage, "acl token create")
)

func TestRegions(t *testing.T) {
	t.Parallel()
	c := newCluster(t, threeServers)
	ops := c.secure()
	capture(t, ops.follow(showPlacement), "placement")
	ops.follow(transferLeader)
	ops.until("holdfast operator raft list-peers | grep '^c .* leader'")
}

func TestMonitoring(t *testing.T) {
	t.Parallel()
	share := filepath.Join(newShell(t, "prometheus").dir, "share")
	if err := os.MkdirAll(filepath.Join(share, "backups"), 0o700); err != nil {
		t.Fatal(err)
	}
	c := newCluster(t, threeServers+`backup = { destination = "file://`+share+`/backups", interval = "1m" }`)
	s := c.secure()
	s.copyExample("monitoring")
	s.expect(c.httpStatus("a", "/v1/agent/metrics"), "403")
	s.follow(createMetricsToken)
	const inJob = "\n    "
	additions := strings.ReplaceAll(ref{monitoringPage, "scheme:"}.find(t).Text, "\n", inJob)
	s.write("prometheus.yml", strings.Replace(readFile(t, filepath.Join(s.dir, "prometheus.yml")), inJob+"metrics_path:", inJob+additions+"metrics_path:", 1))

	listen := net.JoinHostPort(c.address("a"), "9090")
	for _, command := range s.commands(startPrometheus) {
		if !strings.HasPrefix(command, "prometheus ") {
			s.run(command)
			continue
		}
		// targets.json must no longer have the example's addresses.
		s.run(`jq -e '[.[].targets[]] | length == 3 and all(startswith("127."))' targets.json`)
		s.start(command + " --web.listen-address=" + listen)
	}
	holds := func(query string) string {
		return "curl -sSf " + listen + "/api/v1/query --data-urlencode 'query=" + query + "' | jq -e '.data.result | length > 0'"
	}
	s.until(holds(`sum(up{job="holdfast", cluster="orders", voter="yes"}) == 3`))
	s.until("curl -sSf " + listen + `/api/v1/rules | jq -e '[.data.groups[].rules[]] | length > 0 and all(.health == "ok")'`)
	s.until(holds(`sum(health_healthy) == 3 unless on () ALERTS{severity="critical"}`))

	alerts := "curl -sSf " + listen + "/api/v1/alerts | jq -r '.data.alerts[] | select(.state == \"firing\") | "
	awaitAlerts := func(want string) {
		t.Helper()
		var got string
		wait.Within(t, longestAlert, want, func() bool {
			time.Sleep(5 * time.Second) // the polls would otherwise use more CPU time than the cluster
			got, _ = s.try(alerts + ".labels.alertname' | grep -v " + machineAlerts + " | sort -u | xargs")
			return got == want
		}, &got)
	}
	// Three incidents overlap: the token of a service is deleted, the directory for backups disappears, and a follower dies.
	s.run("holdfast acl token create -service-identity shop -json >shop.json && jq -r .SecretID shop.json >shop.token")
	s.run("holdfast services register -token-file shop.token -name shop && holdfast acl token delete -id $(jq -r .AccessorID shop.json)")
	s.run("mv " + share + " " + share + ".unmounted")
	c.engine(s.run(`holdfast node status -json | jq -r '[.nodes[] | select(.name != "a" and .stores[0].partitions[0].state != "Leader")][0].name'`), "stop")
	awaitAlerts("HoldfastBackupFailing HoldfastFinding HoldfastNodeDown HoldfastQuorumAtRisk")
	s.run(holds(`absent(max_over_time(ALERTS{alertname=~"HoldfastLeaderContactSlow|HoldfastNoLeader|HoldfastNotReady",alertstate="firing"}[1h]))`))
	descriptions := s.run(alerts + ".annotations.description'")
	for _, kind := range []string{"backup", "services_not_synced"} {
		remedy := s.run(`curl -sSf ` + c.address("a") + `:8500/_status/cluster | jq -er 'first(.health.findings[] | select(.kind == "` + kind + `")).remedy'`)
		if !strings.Contains(descriptions, remedy) {
			t.Errorf("no alert has the remedy %q:\n%s", remedy, descriptions)
		}
	}

	c.engine("b", "stop")
	c.engine("c", "stop")
	s.until(holds(`ALERTS{alertname="HoldfastQuorumLost",alertstate="firing"}`))
	s.until(holds(`ALERTS{alertname="HoldfastNoLeader",alertstate="firing"}`))
}

// longestAlert is the time within which the alerts of the test fire.
const longestAlert = 14 * time.Minute

// machineAlerts are the arguments of grep for the alerts that depend on the machine of the test.
const machineAlerts = "-e DiskFilling -e FsyncSlow -e ProgramNotLocked"
