// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs && long

package move

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/google/go-cmp/cmp"
)

// applications are everything that runs on the five clients of TestMove.
type applications struct {
	f       *fleet
	judge   *judge
	vault   *vault
	patroni *patroni
	nomad   *nomad
	lock    *commandLock
	// watchers are the machines with a watch.
	watchers []*machine
	// services has the instances of each service. One without instances must not resolve.
	services map[string][]*machine
}

// startApplications starts the agents and the applications, and returns when all of them work.
func (f *fleet) startApplications() *applications {
	f.t.Helper()
	c := f.clients
	a := &applications{f: f, watchers: c[:2]}
	for _, m := range c {
		m.defineWeb()
	}
	c[0].defineWatch()
	f.startAgents()
	c[0].local(appToken).must(http.MethodPut, "/v1/kv/"+greetingKey, "hello")
	c[4].local(appToken).must(http.MethodPut, "/v1/agent/service/maintenance/web?enable=true&reason=repair", "")
	c[1].register("legacy", 0)
	c[1].register("unchecked", 0)
	f.startHeartbeat(c[2], "worker")
	f.startWatch(c[1])
	a.nomad = f.startNomad(c[4])
	a.nomad.deploy("orders")
	a.vault = f.startVault([2]*machine{c[0], c[1]})
	a.patroni = f.startPatroni([2]*machine{c[2], c[3]})
	a.lock = f.startCommandLock("cron", c[3], c[0])
	a.judge = f.startJudge()
	a.judge.writers = append(a.judge.writers, f.startWriter("https", c[1].endpoint("https://127.0.0.1:8501", f.tlsConfig()).with("X-Consul-Token", appToken)))
	a.services = map[string][]*machine{"web": c[:4], "worker": {c[2]}, "orders": {c[4]}, "vault": c[:2], "pg": c[2:4], "legacy": {c[1]}, "unchecked": {c[1]}}
	for _, service := range []string{"web", "worker", "orders", "vault", "pg", "unchecked"} {
		f.startResolvers(service, a.services[service]...)
	}
	return a
}

// verify checks that all applications work with the cluster of a server, and that they have lost nothing.
func (a *applications) verify(server *machine) {
	a.f.t.Helper()
	direct := a.f.direct(server)
	a.judge.verify([]*machine{server})
	greeting := "changed at " + now()
	direct.must(http.MethodPut, "/v1/kv/"+greetingKey, greeting)
	for _, m := range a.watchers {
		m.awaitWatched(greeting)
	}
	a.nomad.verify(greeting)
	a.vault.verify()
	a.patroni.awaitLeader()
	for service, instances := range a.services {
		a.f.awaitAnswer(service, instances...)
	}
	a.f.t.Logf("%s all applications work with %s; the longest write took %s", now(), server.name, a.judge.writers.takeLongest())
}

// lockKeys returns the keys of the applications' locks.
func (a *applications) lockKeys() []string {
	return []string{"vault/core/lock", "service/pg/leader", a.lock.key}
}

// holders describes who holds the locks, according to a server and to the applications themselves.
func (a *applications) holders(server *machine) map[string]string {
	a.f.t.Helper()
	all := map[string]string{"Vault": a.vault.term(), "Patroni": a.patroni.term(), "consul lock": fmt.Sprint(a.lock.holders())}
	for _, key := range a.lockKeys() {
		entry := decode[[]lockEntry](a.f.t, a.f.direct(server).await(http.MethodGet, "/v1/kv/"+key+"?consistent", ""))[0]
		if entry.Session == "" {
			a.f.t.Errorf("%s is not locked on %s", key, server.name)
		}
		all[key] = fmt.Sprintf("%+v", entry)
	}
	return all
}

type lockEntry struct {
	Session   string
	LockIndex uint64
}

// awaitLocks returns when the applications have acquired their locks again, which stand-in sessions held for a while.
func (a *applications) awaitLocks(server *machine) {
	t := a.f.t
	t.Helper()
	direct := a.f.direct(server)
	for _, key := range a.lockKeys() {
		eventually(t, func() error {
			entries, err := get[[]lockEntry](t.Context(), direct, "/v1/kv/"+key)
			if err != nil {
				return err
			}
			sessions, err := get[[]struct{ Node string }](t.Context(), direct, "/v1/session/info/"+entries[0].Session)
			if err == nil && (len(sessions) == 0 || !strings.HasPrefix(sessions[0].Node, "client")) {
				return fmt.Errorf("%s is held by %v", key, sessions)
			}
			return err
		})
	}
}

// expectHolders checks that no lock has changed its holder.
func (a *applications) expectHolders(server *machine, want map[string]string) {
	a.f.t.Helper()
	if diff := cmp.Diff(want, a.holders(server)); diff != "" {
		a.f.t.Errorf("the holders have changed (-before +after):\n%s", diff)
	}
}

// outlastSessions keeps the applications running until any session or TTL check that they could not renew has expired.
func (a *applications) outlastSessions(server *machine) {
	t := a.f.t
	t.Helper()
	direct := a.f.direct(server)
	// Patroni's session and the worker's check last 30 seconds.
	unrenewed := decode[struct{ ID string }](t, direct.must(http.MethodPut, "/v1/session/create", fmt.Sprintf(`{"Node": %q, "TTL": "30s"}`, a.f.clients[0].name)))
	eventually(t, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		sessions, err := get[[]struct{}](ctx, direct, "/v1/session/info/"+unrenewed.ID)
		if err == nil && len(sessions) > 0 {
			return fmt.Errorf("the session %s has not expired", unrenewed.ID)
		}
		return err
	})
}
