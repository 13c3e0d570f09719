// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package docs

import "testing"

var (
	explainName   = toRun(guide("troubleshooting"), "explain web.service.consul")
	explainLock   = toRun(guide("troubleshooting"), "explain jobs/leader")
	readOwnToken  = toRun(guide("troubleshooting"), "acl token read")
	findDeletion  = toRun(guide("troubleshooting"), "kv history -recurse")
	findOverwrite = toRun(guide("troubleshooting"), "kv history app/greeting")
	findRemoval   = toRun(guide("troubleshooting"), "events -kind service")
	findRefusal   = toRun(guide("troubleshooting"), "$ holdfast status")
	planRemainder = toRun(guide("troubleshooting"), "$ terraform plan")
)

// diagnose repeats a block's command until a line of its output matches.
func (s *shell) diagnose(r ref, pattern string) {
	s.t.Helper()
	for _, command := range s.commands(r) {
		s.until(prints(command, pattern))
	}
	s.follow(r)
}

// TestTroubleshooting causes a symptom of each section, and checks that the section's command names the cause.
func TestTroubleshooting(t *testing.T) {
	t.Parallel()
	c := newTerraformCluster(t, threeServers+"ports = { dns = 8600 }\n")
	ops := c.secure()
	ops.run("export HOLDFAST_HTTP_ADDR=" + c.endpoints["a"])

	ops.run("holdfast services register -name web -port 8080")
	ops.diagnose(explainName, "DNS uses the anonymous token, which lacks service:read")
	ops.run("holdfast events -kind check -subject web")
	ops.run("holdfast services deregister -id web")
	ops.diagnose(findRemoval, "was deregistered")

	session := ops.run("holdfast session create -name worker-1")
	ops.run("holdfast kv put -acquire -session " + session + " jobs/leader worker-1")
	ops.diagnose(explainLock, "It never expires")
	ops.run("holdfast session destroy " + session)
	ops.diagnose(explainLock, "Last loss, .* because it was destroyed")
	ops.until("holdfast events -kind lock,deletion,restore | grep jobs/leader")

	ops.run(prints("holdfast kv put -token-file app.token other hello", "token with AccessorID .* lacks permission"))
	ops.diagnose(readOwnToken, `key_prefix "app/"`)

	accessor := ops.run("holdfast acl token read -self -json -token-file app.token | jq -r .AccessorID")
	ops.run("holdfast kv put -token-file app.token app/greeting hello")
	ops.run(`echo '[{"key": "app/greeting", "value": "YmFk"}, {"key": "app/new", "value": "bmV3"}]' | holdfast kv import -token-file app.token -`)
	ops.diagnose(findOverwrite, "set +"+accessor)
	ops.run(capture(t, ops.run("holdfast kv history app/greeting 2>&1"), `To undo only .*: (holdfast kv undo .*)`))
	ops.expect("holdfast kv get app/greeting", "hello")
	ops.expect("holdfast kv get app/new", "new")
	ops.run("holdfast kv delete -token-file app.token -recurse -auto-approve app/")
	ops.diagnose(findDeletion, "delete-tree +"+accessor)
	ops.run("holdfast acl token read -accessor-id " + accessor)
	ops.until("holdfast events -kind deletion | grep app/")

	ops.run("holdfast settings set quota.prefix.app/ 1KiB")
	ops.until(prints(`holdfast kv put app/large "$(printf %2000s)"`, "507: data quota exceeded"))
	ops.diagnose(findRefusal, `a client exceeds a limit \(quota\)`)
	ops.run("holdfast settings set -default quota.prefix.app/")

	// An apply that fails during a restart leaves a stopped engine.
	c.engine("c", "stop")
	c.owner.diagnose(planRemainder, `"node c: .*start`)
}
