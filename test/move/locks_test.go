// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs && long

package move

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// holder is the child of consul lock. It records when it starts, and whether another holder still runs. $1 is a shared directory.
const holder = `exec 9>>"$1/held"
flock --nonblock 9 || echo "$(hostname) at $(date +%T.%N) beside another holder" >>"$1/overlaps"
hostname >>"$1/holders"
exec sleep infinity
`

// A commandLock is a lock for which several machines run consul lock. That command exits when it loses its lock or its
// session, and is then started again, as a service manager would do.
type commandLock struct {
	f   *fleet
	key string
	dir string
	// stop ends the contenders.
	stop func()
}

// startCommandLock returns when the first machine holds the lock, and the others wait for it.
func (f *fleet) startCommandLock(prefix string, machines ...*machine) *commandLock {
	f.t.Helper()
	l := &commandLock{f: f, key: prefix + "/.lock", dir: f.t.TempDir()}
	ctx, stop := context.WithCancel(f.t.Context())
	l.stop = stop
	for _, m := range machines {
		m.write("holder.sh", holder)
		p := m.supervise("lock", fmt.Sprintf("consul lock -verbose -token %s -name %s -shell=false %[2]s sh holder.sh %s", appToken, prefix, l.dir))
		context.AfterFunc(ctx, p.Stop)
		restarts := 0
		f.repeat("consul lock on "+m.name, time.Second, func(context.Context) error {
			if p.Restarts() == restarts {
				return nil
			}
			restarts = p.Restarts()
			return fmt.Errorf("it has exited %d times", restarts)
		})
		l.awaitHolders(1)
	}
	f.t.Cleanup(func() {
		if overlaps := l.read("overlaps"); overlaps != "" {
			f.t.Errorf("consul lock started its command on\n%s", overlaps)
		}
	})
	return l
}

func (l *commandLock) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(l.dir, name)) // the first holder creates the file
	return string(text)
}

// holders returns the machines that have held the lock, in order.
func (l *commandLock) holders() []string { return strings.Fields(l.read("holders")) }

func (l *commandLock) awaitHolders(n int) {
	l.f.t.Helper()
	eventually(l.f.t, func() error {
		if got := l.holders(); len(got) < n {
			return fmt.Errorf("%s was held by %q, want %d holders", l.key, got, n)
		}
		return nil
	})
}

// leaseTTL is the shortest TTL that Consul allows by default. It is also the lock delay, so a holder may rely on its lock for that long
// after it has sent a successful renewal, even if a failed check invalidates its session.
const leaseTTL = 10 * time.Second

// A lease is a lock whose holders stop in time without hearing from any server. consul lock does not: on a machine that is cut
// off, it keeps running its command, with Consul too.
type lease struct {
	f   *fleet
	key string
	mu  struct {
		sync.Mutex
		// until is how long each contender relies on the lock.
		until map[*machine]time.Time
	}
}

// startLease returns when the first machine holds the lock. The others contend for it.
func (f *fleet) startLease(key string, machines ...*machine) *lease {
	f.t.Helper()
	l := &lease{f: f, key: key}
	l.mu.until = map[*machine]time.Time{}
	for _, m := range machines {
		c := &contender{lease: l, machine: m, api: m.local(appToken)}
		f.repeat(key+" on "+m.name, time.Second, c.step)
		l.awaitHolder()
	}
	return l
}

// rely records how long a contender acts as the holder.
func (l *lease) rely(m *machine, until time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.until[m] = until
	at := time.Now()
	for other, theirs := range l.mu.until {
		if other != m && until.After(at) && theirs.After(at) {
			l.f.t.Errorf("%s %s holds %s, on which %s relies for another %s", now(), m.name, l.key, other.name, theirs.Sub(at))
		}
	}
}

// awaitHolder returns a contender that has acquired or renewed the lock after the call.
func (l *lease) awaitHolder() (holder *machine) {
	l.f.t.Helper()
	fresh := time.Now().Add(leaseTTL)
	eventually(l.f.t, func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		for m, until := range l.mu.until {
			if until.After(fresh) {
				holder = m
				return nil
			}
		}
		return fmt.Errorf("%s has no holder", l.key)
	})
	return holder
}

type contender struct {
	lease   *lease
	machine *machine
	api     *endpoint
	session string
	holds   bool
	// until is how long it relies on the lock.
	until time.Time
}

// step renews the session, and tries to acquire the lock. A holder whose session is gone relies on its lock for the rest of the
// TTL, as if it had not noticed. Only then does it contend again, so that a lock that is freed too early goes to another.
func (c *contender) step(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*leaseTTL)
	defer cancel()
	if c.session == "" && time.Now().Before(c.until) {
		return nil
	}
	if c.session == "" {
		return c.createSession(ctx)
	}
	sent := time.Now()
	_, err := c.api.call(ctx, http.MethodPut, "/v1/session/renew/"+c.session, "")
	if isNotFound(err) {
		c.session, c.holds = "", false
	}
	if err != nil {
		return err
	}
	if !c.holds {
		acquired, err := c.api.call(ctx, http.MethodPut, "/v1/kv/"+c.lease.key+"?acquire="+c.session, c.machine.name)
		if err != nil {
			return err
		}
		c.holds = acquired == "true"
	}
	if c.holds {
		c.until = sent.Add(leaseTTL)
		c.lease.rely(c.machine, c.until)
	}
	return nil
}

func (c *contender) createSession(ctx context.Context) error {
	text, err := c.api.call(ctx, http.MethodPut, "/v1/session/create", fmt.Sprintf(`{"TTL": %[1]q, "LockDelay": %[1]q}`, leaseTTL))
	if err != nil {
		return err
	}
	var created struct{ ID string }
	err = json.Unmarshal([]byte(text), &created)
	c.session = created.ID
	return err
}
