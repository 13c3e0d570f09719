// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

const (
	keyPrefix     = "outage/"
	keysPerWriter = 40
	versionSize   = 8
	// writerInterval is the time between two writes of one writer. It is above maxLatency, so that only a write that has
	// missed the target delays the next one.
	writerInterval = 125 * time.Millisecond
	writeTimeout   = 15 * time.Second
)

// tally sums up writes.
type tally struct {
	succeeded, failed, slow int
	slowest                 time.Duration
	slowestAt               time.Duration // when it was sent, from the start of the phase
	firstErr                error
}

func (t tally) String() string {
	return fmt.Sprintf("%d succeeded, %d failed, %d above %v, slowest %v (at %v)",
		t.succeeded, t.failed, t.slow, maxLatency, t.slowest.Round(time.Millisecond), t.slowestAt.Round(100*time.Millisecond))
}

// writes is the tally of one phase. It is safe for concurrent use.
type writes struct {
	start time.Time // set before the first add
	mu    sync.Mutex
	t     tally
}

func (w *writes) add(latency time.Duration, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.t.failed, w.t.firstErr = w.t.failed+1, cmp.Or(w.t.firstErr, err)
	} else {
		w.t.succeeded++
	}
	if latency > maxLatency {
		w.t.slow++
	}
	if latency > w.t.slowest {
		w.t.slowest, w.t.slowestAt = latency, time.Since(w.start)-latency
	}
}

func (w *writes) snapshot() tally {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.t
}

// load writes to all servers at a fixed rate, without retries. Each key has one writer, which gives it increasing versions.
type load struct {
	cluster *cluster
	size    int
	phase   atomic.Pointer[writes]
	// acknowledged is the last acknowledged version of each key of each writer. Read it only after stop.
	acknowledged [][keysPerWriter]uint64
	total        atomic.Uint64 // acknowledged writes
	stop         func()        // waits for the writes in flight
}

func startLoad(ctx context.Context, c *cluster, o settings) *load {
	writers := max(servers, int(time.Duration(o.rate)*writerInterval/time.Second))
	l := &load{cluster: c, size: o.size, acknowledged: make([][keysPerWriter]uint64, writers)}
	l.record(new(writes))
	stopped := make(chan struct{}) // closed by stop
	var running sync.WaitGroup
	l.stop = sync.OnceFunc(func() {
		close(stopped)
		running.Wait()
	})
	start, gap := time.Now(), time.Second/time.Duration(o.rate)
	for writer := range writers {
		running.Go(func() {
			client := &http.Client{Transport: &http.Transport{TLSClientConfig: c.tls}, Timeout: writeTimeout}
			defer client.CloseIdleConnections()
			due := start.Add(time.Duration(writer) * gap)
			for version := uint64(1); ; version++ {
				select {
				case <-stopped:
					return
				case <-time.After(time.Until(due)):
				}
				sent := time.Now()
				err := l.put(ctx, client, writer, version)
				l.phase.Load().add(time.Since(sent), err)
				// A writer that is late skips its turns, so that a burst does not follow a slow write.
				for now := time.Now(); !due.After(now); {
					due = due.Add(time.Duration(writers) * gap)
				}
			}
		})
	}
	return l
}

// record counts the writes that finish from now on in w.
func (l *load) record(w *writes) {
	w.start = time.Now()
	l.phase.Store(w)
}

func keyName(writer, key int) string { return fmt.Sprintf("%s%d/%d", keyPrefix, writer, key) }

// value is the version, followed by incompressible bytes that depend on it.
func value(writer int, version uint64, size int) []byte {
	var seed [32]byte
	binary.BigEndian.PutUint64(seed[:], version)
	binary.BigEndian.PutUint64(seed[versionSize:], uint64(writer))
	b := make([]byte, size)
	_, _ = rand.NewChaCha8(seed).Read(b) // it never fails
	copy(b, seed[:versionSize])
	return b
}

func (l *load) put(ctx context.Context, client *http.Client, writer int, version uint64) error {
	key := int(version % keysPerWriter)
	url := l.cluster.machines[writer%servers].url() + "/v1/kv/" + keyName(writer, key)
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, url, bytes.NewReader(value(writer, version, l.size)))
	if err != nil {
		return err
	}
	req.Header.Set(tokenHeader, l.cluster.token)
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if body = bytes.TrimSpace(body); err != nil || resp.StatusCode != http.StatusOK || string(body) != "true" {
		return cmp.Or(err, fmt.Errorf("%s: %s", resp.Status, body))
	}
	l.acknowledged[writer][key] = version
	l.total.Add(1)
	return nil
}

// catchUpTimeout is how long a server may take to apply the last writes.
const catchUpTimeout = 2 * time.Minute

// verify reads all keys from each server's own copy, and describes those that lack an acknowledged write.
func (l *load) verify(ctx context.Context) (lost []string, err error) {
	for _, n := range l.cluster.machines {
		pairs, err := l.keysOf(ctx, n)
		if err != nil {
			return nil, fmt.Errorf("reading the keys from %s: %w", n.url(), err)
		}
		for _, key := range l.lost(pairs) {
			lost = append(lost, key+" on "+n.url())
		}
	}
	return lost, nil
}

// keysOf returns a server's copy of the keys, once that is as recent as the leader's.
func (l *load) keysOf(ctx context.Context, n *machine) (pairs []api.KVPair, err error) {
	client, err := l.cluster.client(n, l.cluster.token)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	err = retry(ctx, catchUpTimeout, observeInterval, func() error {
		_, leader, err := client.List(ctx, keyPrefix, api.Read{Consistency: api.Consistent})
		if err != nil {
			return err
		}
		own, meta, err := client.List(ctx, keyPrefix, api.Read{Consistency: api.Stale})
		if err == nil && meta.Index < leader.Index {
			return fmt.Errorf("it has index %d, and the leader %d", meta.Index, leader.Index)
		}
		pairs = own
		return err
	})
	return pairs, err
}

func (l *load) lost(pairs []api.KVPair) (lost []string) {
	stored, index := map[string][]byte{}, uint64(0)
	for _, p := range pairs {
		stored[p.Key], index = p.Value, max(index, p.ModifyIndex)
	}
	for writer, versions := range l.acknowledged {
		for key, want := range versions {
			name, got := keyName(writer, key), uint64(0)
			if v := stored[name]; len(v) == l.size && bytes.Equal(v, value(writer, binary.BigEndian.Uint64(v), l.size)) {
				got = binary.BigEndian.Uint64(v)
			}
			if got < want {
				lost = append(lost, fmt.Sprintf("%s (version %d, but %d was acknowledged)", name, got, want))
			}
		}
	}
	// Overwritten values cannot be read, but each has advanced the index.
	if total := l.total.Load(); index < total {
		lost = append(lost, fmt.Sprintf("overwritten keys (the index is %d after %d acknowledged writes)", index, total))
	}
	return lost
}
