// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package docs

import (
	"os"
	"testing"
)

var (
	describeCluster   = toRun(guide("tutorial"), "cat > cluster.hcl")
	startCluster      = toRun(guide("tutorial"), "nodes a, b, c: create,")
	selectNode        = toRun(guide("tutorial"), "export HOLDFAST_HTTP_ADDR")
	stallWithoutSides = toRun(guide("tutorial"), "Log failover: disabled")
	describeNoSides   = toRun(guide("tutorial"), "cat >> cluster.hcl")
	disableSides      = toRun(guide("tutorial"), "restart engine")
	stallWithSides    = toRun(guide("tutorial"), "Log failover: side-disk")
	registerWeb       = toRun(guide("tutorial"), "services register")
	explainWeb        = toRun(guide("tutorial"), "holdfast explain")
	deletePrefix      = toRun(guide("tutorial"), "kv delete")
	undoDeletion      = toRun(guide("tutorial"), "$ holdfast kv undo")
	destroyCluster    = toRun(guide("tutorial"), "cluster destroy")
)

const (
	addressOfA  = `http://(127\.0\.\d+\.1):8500`
	advisedUndo = `holdfast kv undo .*`
)

// stall runs a drill, whose output must match the patterns. Without root it must fail, as the tutorial says.
func (s *shell) stall(drill ref, patterns ...string) {
	s.t.Helper()
	s.until("holdfast status -check")
	if os.Geteuid() != 0 {
		s.fails(s.commands(drill)[0])
		return
	}
	out := s.follow(drill)
	for _, pattern := range patterns {
		capture(s.t, out, pattern)
	}
}

// TestTutorial follows the tutorial. It replaces only what a reader copies from earlier output: an address and a command.
func TestTutorial(t *testing.T) {
	t.Parallel()
	s := newShell(t, "dig")
	s.answer = "yes"
	s.follow(describeCluster)
	t.Cleanup(func() { s.run("test ! -e data || holdfast cluster destroy -auto-approve cluster.hcl") })
	applied := s.follow(startCluster)
	s.replace(capture(t, selectNode.find(t).Text, addressOfA), capture(t, applied, addressOfA))
	capture(t, s.follow(selectNode), `health: `)

	s.stall(stallWithSides, `HANGS +[1-9].* secondary +secondary +secondary`, `during the stall +\d+ +0 `) // no errors
	if os.Geteuid() == 0 {
		s.until("holdfast events -kind stall | grep 'its data disk hangs'")
	}
	s.follow(describeNoSides)
	capture(t, s.follow(disableSides), `nodes a, b, c: restart engine`)
	s.stall(stallWithoutSides, `HANGS +0 `, `DNS queries during the stall: \d+ answered, 0 failed`) // a second without writes

	const instance = "192.0.2.10" // only registered, and never contacted
	s.replace(instance, instance)
	register := s.commands(registerWeb)
	s.run(register[0])
	s.until(prints(register[1], "^"+instance+"$"))
	s.follow(explainWeb)
	s.until(prints(s.commands(explainWeb)[1], "in maintenance mode"))

	capture(t, s.follow(deletePrefix), `delete-tree .* "payments/" \(2 keys\)`)
	s.fails("holdfast kv get payments/url")
	history := s.run("holdfast kv history -recurse -deletions payments/ 2>&1") // the hint is on standard error
	s.replace(capture(t, undoDeletion.find(t).Text, advisedUndo), capture(t, history, advisedUndo))
	capture(t, s.follow(undoDeletion), `payments/currency:EUR\npayments/timeout:30s\npayments/url:https://pay\.example$`)

	s.answer = "tutorial"
	s.follow(destroyCluster)
	s.expect("ls", "cluster.hcl")
}
