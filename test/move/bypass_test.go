// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs && long

package move

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// A balancer is a TCP load balancer on the first client. The operator's machine has its clients.
type balancer struct {
	f        *fleet
	machine  *machine
	backends atomic.Pointer[[]string]
}

// startBalancer puts a balancer in front of Consul's servers, and has the judge watch a writer and a reader behind it.
func (j *judge) startBalancer() *balancer {
	f := j.f
	f.t.Helper()
	b := &balancer{f: f, machine: f.clients[0]}
	b.useServers()
	var listener net.Listener
	must(f.t, b.machine.Do(func() (err error) {
		listener, err = new(net.ListenConfig).Listen(f.t.Context(), "tcp", ":9501")
		return err
	}))
	var running sync.WaitGroup
	f.t.Cleanup(func() {
		_ = listener.Close()
		running.Wait()
	})
	running.Go(func() {
		for n := 0; ; n++ {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			backends := *b.backends.Load()
			backend := backends[n%len(backends)]
			running.Go(func() { b.relay(conn, backend) })
		}
	})

	config := f.tlsConfig()
	config.ServerName = "localhost"
	// Each request has its own connection, so that a change of the backends breaks none.
	api := f.operator.endpoint(fmt.Sprintf("https://%s:9501", b.machine.Addr), config).with("X-Consul-Token", appToken).with("Connection", "close")
	j.writers = append(j.writers, f.startWriter("balanced", api))
	j.addReader("the balancer", api)
	return b
}

func (b *balancer) relay(client net.Conn, backend string) {
	defer client.Close()
	ctx := b.f.t.Context()
	server, err := b.machine.DialContext(ctx, "tcp", backend)
	if err != nil {
		return // the client sees the failure
	}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	var sending sync.WaitGroup
	sending.Go(func() {
		_, _ = io.Copy(server, client)
		_ = server.Close()
	})
	_, _ = io.Copy(client, server)
	_ = client.Close()
	sending.Wait()
}

func (b *balancer) useServers() {
	var all []string
	for _, m := range b.f.consuls {
		all = append(all, m.Addr.String()+":8501")
	}
	b.backends.Store(&all)
}

// usePreparedMachine follows the advice of the refusal.
func (b *balancer) usePreparedMachine() { b.backends.Store(&[]string{"127.0.0.1:8501"}) }

// expectRefusal runs a command that must fail with all the texts, and leave the phase and the fence as they were.
func (g *guide) expectRefusal(command string, texts ...string) {
	g.t.Helper()
	before := g.status()
	_, err := g.operator.try(command + " -auto-approve")
	g.t.Logf("%s %v", now(), err)
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			g.t.Fatalf("%s was not refused with %q", command, text)
		}
	}
	if after := g.status(); after.Phase != before.Phase || after.Fenced != before.Fenced {
		g.t.Fatalf("the refusal has changed the status from %+v to %+v", before, after)
	}
}

// TestBypassingClients has clients of Consul's servers. Those that holdfast migrate finds prevent both switches. The others get
// errors while Holdfast serves, and keep their writes on the way back.
func TestBypassingClients(t *testing.T) {
	require(t)
	f := newFleet(t, 1)
	f.startAgents()
	j := f.startJudge()
	b := j.startBalancer()
	unnoticed := j.addUnnoticedWriter()
	g := f.openGuide()
	g.prepareAll()
	j.watchServers()
	f.journal.expectNone("preparing")

	var resolves atomic.Bool
	resolves.Store(true)
	f.repeat("DNS at a server", time.Second, func(ctx context.Context) (err error) {
		if resolves.Load() {
			_, err = f.consuls[1].resolve(ctx, "consul")
		}
		return err
	})
	g.placeFence()
	g.expectRefusal(g.switchCommand(), b.machine.Addr.String()+" (", "127.0.0.1 (DNS at consul2)")
	resolves.Store(false)
	b.usePreparedMachine()
	f.journal.expectNone("the refused switch")

	// The agent of a server answers this from a subscription, which the fence does not end.
	const watched = "/v1/health/service/consul?index=1"
	server := f.direct(f.consuls[0])
	server.must(http.MethodGet, watched, "")
	j.exclusion.headFor(migrateproto.Holdfast)
	g.switchOver()
	j.verify(f.holdfasts)
	eventually(t, func() error {
		if text, err := server.call(t.Context(), http.MethodGet, watched+"&wait=1s", ""); err == nil && text != "[]" {
			return fmt.Errorf("a watch on Consul still returns %.100s", text)
		}
		return nil
	})
	f.journal.expectNone("the switch")

	// Holdfast gets other versions of the keys that the unnoticed writer changes next.
	unnoticed.overwriteNext(f.direct(f.holdfasts[0]))
	j.exclusion.headFor(migrateproto.Consul)
	b.useServers()
	g.removeFence()
	g.expectRefusal(g.backCommand(), b.machine.Addr.String()+" (", "put the fence back")
	b.usePreparedMachine()
	j.writers.verify(f.direct(f.holdfasts[0]))
	f.journal.expectSome("the balancer calls the fenced servers")

	if out := g.operate(g.backCommand()); !strings.Contains(out, "a client has changed it in Consul") {
		t.Error("the way back lists no key that it has kept")
	}
	j.verify(f.consuls)
	f.journal.expectNone("the way back")
}

// TestFenceLiftedByMistake has a key with a later version in Holdfast than the one that Consul accepted after the switch.
func TestFenceLiftedByMistake(t *testing.T) {
	require(t)
	f := newFleet(t, 1)
	f.startAgents()
	consul, app := f.direct(f.consuls[0]), f.clients[0].local(appToken)
	app.must(http.MethodPut, "/v1/kv/both", "first")
	app.must(http.MethodPut, "/v1/kv/deleted", "first")
	g := f.openGuide()
	g.prepareAll()
	g.switchOver()
	g.removeFence()
	for _, m := range f.consuls {
		f.direct(m).must(http.MethodPut, "/v1/agent/reload", "")
	}
	consul.await(http.MethodPut, "/v1/kv/both", "second")
	consul.await(http.MethodDelete, "/v1/kv/deleted", "")
	app.must(http.MethodPut, "/v1/kv/both", "third")

	g.expectRefusal(g.backCommand(), "writes that Holdfast lacks (2)")
	g.operate(g.backCommand() + " -overwrite")
	for key, want := range map[string]string{"both": "third", "deleted": "first"} {
		if got := consul.must(http.MethodGet, "/v1/kv/"+key+"?raw", ""); got != want {
			t.Errorf("%s is %q, want %q", key, got, want)
		}
	}
}

// TestAbort abandons a move whose switch was refused, with the fence still in the files of Consul's servers.
func TestAbort(t *testing.T) {
	require(t)
	f := newFleet(t, 2)
	f.startAgents()
	j := f.startJudge()
	g := f.openGuide()
	g.startServers()
	g.prepare()
	g.prepareMachine(f.clients[0])
	g.placeFence()
	g.expectRefusal(g.switchCommand(), "client2")
	f.journal.expectNone("the refused switch")

	abort := g.quoted("holdfast migrate -abort")
	g.expectRefusal(abort, "the fence is still in Consul's files")
	j.verify([]*machine{f.leader(f.consuls)})
	g.removeFence()
	leader := f.leader(f.consuls)
	leader.write(fenceFile, g.step(`write_rate`))
	g.expectRefusal(abort, "server "+leader.name+" is still fenced")
	j.verify([]*machine{f.leader(f.consuls)})
	f.journal.tolerate("the refused aborts")

	g.removeFence()
	if out := g.operate(abort); strings.Contains(out, "could not be checked") {
		t.Error("the abort has not checked every server")
	}
	g.returnMachine(f.clients[0])
	for _, m := range f.consuls {
		f.direct(m).must(http.MethodPut, "/v1/agent/reload", "")
		f.direct(m).await(http.MethodPut, "/v1/kv/after-the-reload", m.name)
	}
	j.verify(f.consuls)
	f.journal.tolerate("the abort")
}

// TestRefusedSources tries to prepare a move from a federated Consul, and from one whose server would apply the fence by itself.
func TestRefusedSources(t *testing.T) {
	require(t)
	f := newFleet(t, 1)
	for _, m := range f.consuls {
		m.consul.Kill()
		m.write("/etc/consul.d/wan.hcl", "ports { serf_wan = 8302 }\n")
	}
	f.consuls[1].write("/etc/consul.d/reload.hcl", "auto_reload_config = true\n")
	for _, m := range f.consuls {
		m.startConsul()
	}
	other := f.clients[0]
	other.write("/etc/consul.d/consul.hcl", fmt.Sprintf(otherDatacenter, other.Addr, gossipKey, addressList(f.consuls)))
	other.startConsul()
	g := f.openGuide()
	g.startServers()
	type member struct {
		Name   string
		Status int
	}
	const alive, left = 1, 3
	awaitOther := func(status int) {
		for _, m := range f.consuls {
			eventually(t, func() error {
				members, err := get[[]member](t.Context(), f.direct(m), "/v1/agent/members?wan=1")
				if err == nil && !slices.Contains(members, member{"other.dc2", status}) {
					return fmt.Errorf("%s has the members %v", m.name, members)
				}
				return err
			})
		}
	}

	awaitOther(alive)
	g.expectRefusal(g.prepareCommand(), "federated with the datacenter dc2")
	other.run("consul leave")
	awaitOther(left)
	g.expectRefusal(g.prepareCommand(), f.consuls[1].name+" has auto_reload_config")
}

const otherDatacenter = `
datacenter           = "dc2"
node_name            = "other"
data_dir             = "/opt/consul"
server               = true
bootstrap            = true
bind_addr            = %q
encrypt              = %q
retry_join_wan       = %s
retry_interval_wan   = "1s"
disable_update_check = true
`
