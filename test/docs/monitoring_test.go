// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package docs

import (
	"net"
	"path/filepath"
	"strings"
	"testing"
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
	newShell(t, "prometheus")
	c := newCluster(t, threeServers)
	s := c.secure()
	s.copyExample("monitoring")
	s.expect(c.httpStatus("a", "/v1/agent/metrics"), "403")
	s.follow(createMetricsToken)
	const inJob = "\n    "
	additions := strings.ReplaceAll(ref{monitoringPage, "scheme:"}.find(t).text, "\n", inJob)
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
	const quorumLost = `ALERTS{alertname="HoldfastQuorumLost"}`
	s.until(holds("absent(" + quorumLost + ")"))

	c.engine("b", "stop")
	c.engine("c", "stop")
	s.until(holds(quorumLost))
}
