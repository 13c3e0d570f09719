// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package docs

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
)

// This file follows the sections of the guides to operations and upgrades that make a routine change.

func stopForMaintenance(o *operator) {
	o.create(threeServers)
	for _, node := range []string{"b", "c"} {
		o.powerOff(node)
		o.ops.run("holdfast kv put app/without/" + node + " hello")
		o.apply(threeServers)
		o.ops.until(prints(o.quoted("holdfast node status"), caughtUp(node)))
		o.awaitKey("app/without/" + node)
	}
	o.recovered()
}

// release returns the path of the latest release's binary.
func (o *operator) release() string {
	o.t.Helper()
	path := os.Getenv("HOLDFAST_RELEASED_BINARY")
	if path == "" {
		o.t.Skip("HOLDFAST_RELEASED_BINARY is not set: make test-long SUITE=docs sets it in a clone that has the latest release")
	}
	return path
}

func (o *operator) versionOf(binary string) string {
	o.t.Helper()
	return capture(o.t, o.ops.run(binary+" version"), `\d+\.\d+\.\d+[\w.-]*`)
}

// allRun waits until a command shows the version of a binary for every node.
func (o *operator) allRun(command, binary string) {
	o.t.Helper()
	version := regexp.QuoteMeta(o.versionOf(binary))
	for node := range o.endpoints {
		o.ops.until(prints(command, "^"+node+" .*"+version))
	}
}

const keepLevel = "rollout = { keep_level = true }\n"

func upgrade(o *operator) {
	old := fmt.Sprintf("binary = %q\n", o.release())
	o.create(threeServers + old)
	o.apply(threeServers)
	o.allRun(o.quoted("holdfast node status"), "holdfast")
	o.recovered()

	o.takeOver(newCluster(o.t, threeServers+old))
	o.configure(threeServers + keepLevel + fmt.Sprintf("binary = %q\n", o.ops.run("command -v holdfast")))
	o.owner.answer = "yes"
	o.owner.run(o.quoted("holdfast cluster apply") + " cluster.hcl")
	o.allRun("holdfast node status", "holdfast")
	o.ops.run(o.quoted("holdfast operator level -raise"))
	o.recovered()
}

func pinVersion(o *operator) {
	pin := func(binary string) string { return fmt.Sprintf("binary_version = %q\n", o.versionOf(binary)) }
	o.create(threeServers + fmt.Sprintf("binary = %q\n", o.release()))
	engine := o.owner.run(o.agentStatus("a", ".engine.pid"))
	o.apply("nodes = { a = {}, b = {}, d = {} }\n" + pin(o.release()))
	o.owner.expect(o.agentStatus("a", ".engine.pid"), engine)
	o.allRun(o.quoted("holdfast node status"), o.release())

	o.apply("nodes = { a = {}, b = {}, d = {} }\n" + pin("holdfast"))
	o.allRun("holdfast node status", "holdfast")
	o.recovered()
}

func downgrade(o *operator) {
	old := fmt.Sprintf("binary = %q\n", o.release())
	o.create(threeServers + old)
	o.apply(threeServers + keepLevel)
	o.allRun("holdfast node status", "holdfast")
	capture(o.t, o.ops.run(o.quoted("holdfast operator level")), `default +\d+ +a `)
	o.apply(threeServers + old)
	o.allRun("holdfast node status", o.release())
	o.recovered()

	o.owner.run("echo '#!/bin/sh' >script && chmod +x script")
	o.configure(threeServers + fmt.Sprintf("binary = %q\n", filepath.Join(o.owner.dir, "script")))
	o.owner.fails("terraform plan")
	o.owner.run(o.quoted("terraform destroy -refresh=false"))
	o.owner.run("test ! -e " + o.path("a", ""))
}

func changeNodes(o *operator) {
	o.create(threeServers)
	o.apply("nodes = { a = {}, b = {}, c = {}, d = { voter = false } }")
	o.awaitKey("app/greeting")
	o.ops.run(hasVoters("a", "b", "c"))
	o.apply(threeServers)
	o.owner.run("test ! -e " + o.path("d", ""))

	// One apply replaces a running server, and one a dead server.
	o.apply("nodes = { a = {}, b = {}, e = {} }")
	o.recovered()
	o.crash("b")
	o.apply("nodes = { a = {}, e = {}, f = {} }")
	o.recovered()

	o.engine("f", "stop")
	o.ops.until(o.quoted("holdfast operator raft remove-peer -id NAME", "NAME", "f"))
	o.ops.until(hasVoters("a", "e"))
}

func changeBackend(o *operator) {
	const boltdb = `raft_logstore = { backend = "boltdb" }`
	uses := func(backend string, nodes ...string) {
		for _, node := range nodes {
			o.ops.until(prints(o.quoted("holdfast status -verbose"), "^"+node+" .* "+backend+" "))
		}
	}
	o.create(threeServers)
	o.apply("nodes = { a = {}, b = {}, c = { " + boltdb + " } }")
	uses("wal", "a", "b")
	uses("boltdb", "c")
	o.apply(threeServers + boltdb)
	uses("boltdb", "a", "b", "c")

	// The operator of a manually provisioned agent changes the spec.
	server := o.on("b")
	put := " | curl -sSf -X PUT -d @- --unix-socket " + o.path("b", "agent.sock") + " http://agent/v1/spec"
	server.run(o.agentStatus("b", `.spec | .raft_logstore.backend = "wal"`) + put)
	server.run(server.localize(o.quoted("sudo holdfast operator convert-log")))
	uses("wal", "b")

	o.apply(threeServers)
	uses("wal", "a", "b", "c")
	o.recovered()
}
