// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs && long

package move

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// TestMove follows the guide there, back, and there again. On the way there, no application may notice anything. On the way
// back, locks lose their holders, but no acknowledged write is lost. There are never two holders.
func TestMove(t *testing.T) {
	require(t, "nomad", "patroni", "vault")
	f := newFleet(t, 5)
	a := f.startApplications()
	consul, holdfast := f.consuls[0], f.holdfasts[0]
	j := a.judge
	balancer := j.startBalancer()
	j.addUnnoticedWriter()
	a.verify(consul)
	holders := a.holders(consul)
	f.journal.tolerate("starting the applications")

	g := f.openGuide()
	g.startServers()
	g.prepare()
	for i, m := range f.clients {
		g.expectRemaining(f.clients[i:]...)
		g.prepareMachine(m)
	}
	g.expectRemaining()
	f.journal.expectNone("preparing the machines")

	g.returnMachine(f.clients[2])
	g.expectRemaining(f.clients[2])
	a.verify(consul)
	g.redirect(f.clients[2])
	g.expectRemaining()
	f.journal.expectNone("returning one machine")

	j.watchServers()
	g.expectRefusal(g.switchCommand(), balancer.machine.Addr.String())
	balancer.usePreparedMachine()
	f.journal.expectNone("moving the load balancer")

	there := func(stage string) {
		t.Helper()
		j.exclusion.headFor(migrateproto.Holdfast)
		g.switchOver()
		a.verify(holdfast)
		a.outlastSessions(holdfast)
		a.verify(holdfast)
		a.expectHolders(holdfast, holders)
		f.journal.expectNone(stage)
	}
	there("the switch")

	f.clients[0].register("billing", 0)
	a.services["billing"] = f.clients[:1]
	f.clients[1].local(appToken).must(http.MethodPut, "/v1/agent/service/deregister/legacy", "")
	a.services["legacy"] = nil
	a.nomad.deploy("refunds")
	a.services["refunds"] = []*machine{a.nomad.machine}
	a.verify(holdfast)
	f.journal.expectNone("changing services on Holdfast")

	held := len(a.lock.holders())
	j.exclusion.headFor(migrateproto.Consul)
	g.switchBack()
	j.verify(f.consuls)
	a.awaitLocks(consul)
	a.lock.awaitHolders(held + 1)
	a.verify(consul)
	a.outlastSessions(consul)
	a.verify(consul)
	g.expectRemaining()
	holders = a.holders(consul)
	f.journal.expectSome("the way back")

	there("the second switch")
	f.clients[3].operateAgent()
	f.journal.expectNone("restarting an agent")

	g.finalize()
	a.outlastSessions(holdfast)
	a.verify(holdfast)
	a.expectHolders(holdfast, holders)
	f.journal.expectNone("finalizing")

	for _, m := range f.clients {
		g.replaceAgent(m)
	}
	for _, m := range f.consuls {
		stop(m.consul)
	}
	a.verify(holdfast)
	a.expectHolders(holdfast, holders)
	f.journal.expectNone("retiring Consul")
	g.expectAllFollowed()
}

// A client with a TTL of two seconds renews its session every second, which is less than any pause.
func TestRefusesToOutlastSession(t *testing.T) {
	require(t)
	f := newFleet(t, 1)
	f.startAgents()
	g := f.openGuide()
	g.prepareAll()
	j := f.startJudge()
	consul := f.direct(f.consuls[0])
	created := consul.must(http.MethodPut, "/v1/session/create", `{"Name": "impatient", "Node": "client1", "TTL": "2s", "LockDelay": "1s"}`)
	session := decode[struct{ ID string }](t, created).ID
	f.repeat("the session", 200*time.Millisecond, func(ctx context.Context) error {
		_, err := consul.call(ctx, http.MethodPut, "/v1/session/renew/"+session, "")
		return err
	})
	g.placeFence()
	before := g.move()

	_, err := f.operator.try(g.switchCommand())
	if err == nil || !strings.Contains(err.Error(), session) {
		t.Errorf("the switch ended with %v, want a refusal that names the session", err)
	}
	if after := g.move(); after.Revision != before.Revision || g.status().Fenced {
		t.Errorf("the refusal has fenced Consul, or changed the move from %+v to %+v", before, after)
	}
	j.verify(f.consuls)
	f.journal.expectNone("the refusal")
}
