// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package operations

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"
)

// An application uses the cluster through all its nodes. Each round of checks has its own number, so that nothing from an
// earlier round can pass for a current answer. Only its watchers run on other goroutines.
type application struct {
	round int
	// written has the keys of the rounds that have succeeded.
	written []string
	// session is that of the lock's holder, and held is set once it has acquired the lock.
	session string
	held    bool
	// intruder is the node that has acquired the lock since the holder last looked, if any.
	intruder string
	// These are copied to the Outcome of each step.
	lostLock     bool
	secondHolder string

	watchers map[string]*watcher // by client node
	watching sync.WaitGroup
}

// A failure is what an application could not do at a node.
type failure struct {
	at *agent
	error
}

// check makes one attempt at the current round.
func (app *application) check(ctx context.Context, servers, clients []*agent) *failure {
	nodes := slices.Concat(servers, clients)
	for _, c := range []struct {
		at    []*agent
		check func(context.Context, *agent) error
	}{
		{nodes, app.readAndWrite},
		{clients, app.register},
		{clients[:1], app.holdLock},
		{clients[1:], app.contend},
		{clients, app.watched},
		{clients, func(ctx context.Context, a *agent) error { return app.resolve(ctx, a, clients) }},
	} {
		for _, a := range c.at {
			if err := c.check(ctx, a); err != nil {
				return &failure{a, err}
			}
		}
	}
	return nil
}

func (app *application) key() string { return fmt.Sprintf("app/rounds/%d", app.round) }

// nextRound ends a round that has succeeded.
func (app *application) nextRound() {
	app.written = append(app.written, app.key())
	app.round++
}

// readAndWrite reads first, so that it never writes to a cluster that lacks the data.
func (app *application) readAndWrite(ctx context.Context, a *agent) error {
	var keys []string
	err := a.call(ctx, appToken, "GET /v1/kv/app/rounds/?keys", "", &keys)
	if err != nil && !hasStatus(err, http.StatusNotFound) {
		return err
	}
	for _, key := range app.written {
		if !slices.Contains(keys, key) {
			return fmt.Errorf("%s lacks the acknowledged key %s", a.Name, key)
		}
	}
	return a.call(ctx, appToken, "PUT /v1/kv/"+app.key(), a.Name, nil)
}

func (app *application) register(ctx context.Context, a *agent) error {
	return a.call(ctx, appToken, "PUT /v1/agent/service/register", fmt.Sprintf(`{"Name": "job", "Tags": ["round-%d"]}`, app.round), nil)
}

// resolve looks up the service from the configuration files, and the one that this round has registered.
func (app *application) resolve(ctx context.Context, a *agent, clients []*agent) error {
	var want []string
	for _, client := range clients {
		want = append(want, client.host.Addr.String())
	}
	slices.Sort(want)
	conn, err := a.host.DialContext(ctx, "udp", "127.0.0.1:8600")
	if err != nil {
		return err
	}
	defer conn.Close()
	resolver := dns.Client{Timeout: requestTimeout}
	for _, name := range []string{"web.service.consul.", fmt.Sprintf("round-%d.job.service.consul.", app.round)} {
		response, _, err := resolver.ExchangeWithConnContext(ctx, new(dns.Msg).SetQuestion(name, dns.TypeA), &dns.Conn{Conn: conn})
		if err != nil {
			return fmt.Errorf("resolving %s at %s: %w", name, a.Name, err)
		}
		var got []string
		for _, record := range response.Answer {
			got = append(got, dns.Field(record, 1))
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			return fmt.Errorf("%s resolves %s to %v, not %v", a.Name, name, got, want)
		}
	}
	return nil
}

// newSession creates a session that lasts as long as gossip considers its node alive.
func newSession(ctx context.Context, a *agent) (string, error) {
	var session struct{ ID string }
	err := a.call(ctx, appToken, "PUT /v1/session/create", `{"LockDelay": "1s"}`, &session)
	return session.ID, err
}

func acquire(ctx context.Context, a *agent, session string) (acquired bool, err error) {
	err = a.call(ctx, appToken, "PUT /v1/kv/app/lock?acquire="+session, "", &acquired)
	return acquired, err
}

// inspectLock records what has happened to the lock since the last attempt, and forgets a session that has ended.
func (app *application) inspectLock(ctx context.Context, a *agent) error {
	var entries []struct{ Session string }
	err := a.call(ctx, appToken, "GET /v1/kv/app/lock?consistent", "", &entries)
	if err != nil && !hasStatus(err, http.StatusNotFound) {
		return err
	}
	var sessions []struct{ ID string }
	if err := a.call(ctx, appToken, "GET /v1/session/info/"+app.session+"?consistent", "", &sessions); err != nil {
		return err
	}
	lives := len(sessions) > 0
	holds := lives && len(entries) == 1 && entries[0].Session == app.session
	if app.held && !holds {
		app.held = false
		app.lostLock = true
	}
	if !lives {
		app.session = ""
	} else if app.intruder != "" {
		app.secondHolder = app.intruder
	}
	app.intruder = ""
	return nil
}

// holdLock keeps the lock, or acquires it again after recording its loss.
func (app *application) holdLock(ctx context.Context, a *agent) error {
	if app.session != "" {
		if err := app.inspectLock(ctx, a); err != nil {
			return err
		}
	}
	if app.session == "" {
		session, err := newSession(ctx, a)
		if err != nil {
			return err
		}
		app.session = session
	}
	acquired, err := acquire(ctx, a, app.session)
	if err != nil {
		return err
	}
	if !acquired {
		return fmt.Errorf("%s cannot acquire the lock", a.Name)
	}
	app.held = true
	return nil
}

// contend requires that a second session cannot acquire the lock. If it can, the next attempt finds out whether the
// holder's session had ended.
func (app *application) contend(ctx context.Context, a *agent) error {
	session, err := newSession(ctx, a)
	if err != nil {
		return err
	}
	acquired, err := acquire(ctx, a, session)
	if acquired {
		app.intruder = a.Name
		err = fmt.Errorf("%s acquired the lock that %s holds", a.Name, lockHolder)
	}
	return errors.Join(err, a.call(ctx, appToken, "PUT /v1/session/destroy/"+session, "", nil))
}

// A watcher follows the keys of all rounds at one client node, also while the steps run.
type watcher struct {
	agent atomic.Pointer[agent]
	keys  atomic.Pointer[[]string] // from its latest response
}

// watched requires that the node's watcher has seen this round's key. The first call starts it, until ctx ends.
func (app *application) watched(ctx context.Context, a *agent) error {
	w, running := app.watchers[a.Name]
	if !running {
		w = new(watcher)
		app.watchers[a.Name] = w
	}
	w.agent.Store(a)
	if !running {
		app.watching.Go(func() { w.run(ctx) })
	}
	if keys := w.keys.Load(); keys == nil || !slices.Contains(*keys, app.key()) {
		return fmt.Errorf("the watch at %s has not seen %s", a.Name, app.key())
	}
	return nil
}

// run follows Consul's advice for blocking queries. Its wait exceeds the patience, so a missed change is a failure.
func (w *watcher) run(ctx context.Context) {
	var index uint64
	for ctx.Err() == nil {
		var entries []struct{ Key string }
		header, err := w.agent.Load().exchange(ctx, appToken, fmt.Sprintf("GET /v1/kv/app/rounds/?recurse&wait=10m&index=%d", index), "", &entries)
		if err != nil && !hasStatus(err, http.StatusNotFound) {
			index = 0
			select {
			case <-ctx.Done():
			case <-time.After(pollInterval):
			}
			continue
		}
		var keys []string
		for _, entry := range entries {
			keys = append(keys, entry.Key)
		}
		w.keys.Store(&keys)
		next, _ := strconv.ParseUint(header.Get("X-Consul-Index"), 10, 64) // a missing index counts as 0
		if next < index {
			index = 0
		} else {
			index = max(next, 1)
		}
	}
}
