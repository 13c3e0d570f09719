// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package docs

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
)

var (
	registerService = toRun(guide("services"), "services register")
	findInstances   = toRun(guide("services"), "catalog services")
	resolveService  = toRun(guide("services"), "dig ")
	explainInstance = toRun(guide("services"), "holdfast explain")
	retireInstance  = toRun(guide("services"), "maint -enable")
	runUnderLock    = toRun(guide("locks"), "holdfast lock")
	findHolder      = toRun(guide("locks"), "holdfast explain")
	electLeader     = toRun(guide("locks"), "session create")
)

const withClientNode = "nodes = { a = {}, b = {}, c = {}, web-1 = { server = false } }\n"

func TestServices(t *testing.T) {
	t.Parallel()
	c := newCluster(t, withClientNode)
	ops := c.secure()
	web := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer web.Close()
	at, err := url.Parse(web.URL)
	if err != nil {
		t.Fatal(err)
	}
	management := "export HOLDFAST_HTTP_TOKEN_FILE=" + ops.dir + "/management.token"
	const passing = `curl -sSf -H "X-Consul-Token: $(cat web.token)" "$NODE_HTTP_ADDR/v1/health/service/web?passing" | jq -e 'length == 1'`

	s := c.on("web-1")
	s.replace("127.0.0.1:8080", at.Host, "8080", at.Port())
	s.write("web.hcl", s.localize(ref{guide("services"), "service {"}.find(t).Text))
	s.run(management)
	s.follow(registerService)
	s.until(passing)
	for _, command := range s.commands(findInstances) {
		capture(t, s.run(command), `\bweb\b`)
	}

	c.apply(withClientNode + "ports = { dns = 8600 }") // restarts every engine
	s.until(passing)
	s.run(management)
	s.follow(resolveService)
	commands := s.commands(resolveService)
	s.until(commands[len(commands)-1] + " | grep 'SRV.* " + at.Port() + " web-1.node.'")
	s.diagnose(explainInstance, "^included +web on node web-1")

	s.run("export HOLDFAST_HTTP_TOKEN_FILE=web.token")
	for _, command := range s.commands(retireInstance) {
		s.run(command)
		if strings.Contains(command, "-disable") {
			s.until(passing)
		} else {
			s.until(s.localize("dig @127.0.0.1 -p 8600 web.service.consul | grep NXDOMAIN"))
		}
	}
	s.until("holdfast catalog services >services && ! grep web services")
}

func TestLocks(t *testing.T) {
	t.Parallel()
	c := newCluster(t, withClientNode)
	ops := c.secure()
	ops.write("jobs.hcl", ref{guide("locks"), "session_prefix"}.find(t).Text)
	ops.run("holdfast acl policy create -name jobs -rules @jobs.hcl")

	s := c.on("web-1")
	s.run("export HOLDFAST_HTTP_TOKEN=" + ops.run("holdfast acl token create -policy-name jobs -json | jq -r .SecretID"))
	s.answer = "yes"
	s.follow(runUnderLock)
	s.run("test -s report")
	s.diagnose(findHolder, "^jobs/report.* is not locked")

	// The fenced write succeeds only while the session holds the lock.
	s.write("fenced.json", ref{guide("locks"), "check-session"}.find(t).Text)
	const fenced = `sed "s/SESSION-ID/$(cat session.id)/" fenced.json | holdfast txn -`
	held := false
	for _, command := range s.commands(electLeader) {
		s.run(command)
		if held = strings.Contains(command, "-acquire") || held && !strings.Contains(command, "-release"); held {
			s.run(fenced)
		} else {
			s.fails(fenced)
		}
	}
	s.expect("holdfast kv get jobs/result", "done")
}
