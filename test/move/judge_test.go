// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs && long

package move

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"
)

// A judge applies the same rules to every phase of every test:
//
//   - No acknowledged write is lost, or replaced by an older one (writer_test.go).
//   - No read returns a value that was replaced before the read began.
//   - Once one cluster serves, the other accepts no write, and Consul answers no read (exclusion_test.go).
//
// Requests may fail. The journal counts those by step.
type judge struct {
	f       *fleet
	writers writers
	// exclusion is nil until Holdfast is closed to clients.
	exclusion *exclusion
	// clock is the highest acknowledged value of clockKey.
	clock atomic.Int64
}

const clockKey = "/v1/kv/clock"

// shortTimeout is far less than the time for which an agent retries a write.
const shortTimeout = 300 * time.Millisecond

// startJudge starts a writer and a reader on each client, and a writer with short timeouts on the last.
func (f *fleet) startJudge() *judge {
	f.t.Helper()
	last := f.clients[len(f.clients)-1]
	j := &judge{f: f, writers: append(f.startWriters(), f.startStubbornWriter("impatient", last.local(appToken), shortTimeout))}
	api := last.local(appToken)
	api.must(http.MethodPut, clockKey, "0")
	var next int64
	f.repeat("the clock", 200*time.Millisecond, func(ctx context.Context) error {
		next++
		_, err := api.call(ctx, http.MethodPut, clockKey, strconv.FormatInt(next, 10))
		if err == nil {
			j.clock.Store(next)
		}
		return err
	})
	for _, m := range f.clients {
		j.addReader(m.name, m.local(appToken))
	}
	return j
}

// addReader keeps reading the clock.
func (j *judge) addReader(name string, api *endpoint) {
	j.f.repeat("the reader on "+name, 200*time.Millisecond, func(ctx context.Context) error {
		acknowledged := j.clock.Load()
		value, err := get[int64](ctx, api, clockKey+"?raw")
		if isNotFound(err) || (err == nil && value < acknowledged) {
			j.f.t.Errorf("%s the reader on %s got %d (%v) after %d was acknowledged", now(), name, value, err, acknowledged)
		}
		return err
	})
}

// addUnnoticedWriter starts a client of Consul's servers that holdfast migrate does not find, like one that was idle while it
// looked. It writes as soon as the fence is lifted. The returned writer makes progress only while Consul serves.
func (j *judge) addUnnoticedWriter() *writer {
	j.f.t.Helper()
	w := j.f.startStubbornWriter("unnoticed", j.f.direct(j.f.consuls[0]), patience)
	w.onlyConsul = true
	j.writers = append(j.writers, w)
	eventually(j.f.t, func() error {
		if w.acknowledged() < 3*keyAge {
			return fmt.Errorf("%s has no old keys yet", w.prefix)
		}
		return nil
	})
	return w
}

// watchServers starts to probe the servers of both clusters.
func (j *judge) watchServers() {
	j.f.t.Helper()
	j.exclusion = j.f.startExclusion()
	j.exclusion.awaitArrival()
}

// verify checks that only the cluster serves, from all machines, and that it has lost no write.
func (j *judge) verify(cluster []*machine) {
	j.f.t.Helper()
	if j.exclusion != nil {
		j.exclusion.awaitArrival()
	}
	j.writers.verify(j.f.direct(cluster[0]))
}
