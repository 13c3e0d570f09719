// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package judge

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// writeInterval is the time between two writes to a partition. It is shorter than baddisk.PauseTime.
	writeInterval = 300 * time.Millisecond
	keyPrefix     = "judge/"
	// maxPadding fits into a small journal file.
	maxPadding = 120 << 10
)

type write struct {
	partition, key, value string
	acknowledged          time.Time
}

// put writes a new key, and remembers it if the write is acknowledged.
func (j *Judge) put(ctx context.Context, server, partition, value string) error {
	key := fmt.Sprint(keyPrefix, j.serial.Add(1))
	if err := j.cluster.Put(ctx, server, partition, key, value); err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.mu.acknowledged = append(j.mu.acknowledged, write{partition, key, value, time.Now()})
	delete(j.mu.waiting, partition)
	return nil
}

func (j *Judge) putText(text string, padding int) {
	j.await("the write of "+text, j.limits.Recovery, func(ctx context.Context) error {
		server := j.nextServer()
		err := j.put(ctx, server, "default", text)
		for left := padding; left > 0 && err == nil; left -= maxPadding {
			unique := fmt.Sprint(j.serial.Add(1)) // an unchanged value would not enter the log
			err = j.cluster.Put(ctx, server, "default", "padding", unique+strings.Repeat("x", min(left, maxPadding)))
		}
		return err
	})
}

// nextServer returns a server to write through, as a load balancer would: if possible, one that is ready and has sound disks.
func (j *Judge) nextServer() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	sound, suspect := j.sortServersLocked()
	servers := slices.Concat(sound, suspect)
	for _, unfit := range []func(string) bool{
		func(name string) bool { return j.mu.stopped[name] },
		func(name string) bool { return name == j.mu.victim },
		func(name string) bool { return !slices.Contains(j.mu.status.verdict.Ready, name) },
		func(name string) bool { return slices.Contains(suspect, name) },
	} {
		if fit := slices.DeleteFunc(slices.Clone(servers), unfit); len(fit) > 0 {
			servers = fit
		}
	}
	return servers[rand.IntN(len(servers))]
}

// watchWrites writes to every partition and applies rule 2, until ctx is done. A write does not wait for the one before it.
func (j *Judge) watchWrites(ctx context.Context) {
	var writers sync.WaitGroup
	defer writers.Wait()
	Every(writeInterval, ctx.Done(), func() {
		for _, partition := range j.config.Partitions() {
			if j.judgeOutage(partition) {
				writers.Go(func() { j.probe(ctx, partition) })
			}
		}
	})
}

// probe sends one write. Rule 2 also applies to a write that hangs while later ones succeed.
func (j *Judge) probe(ctx context.Context, partition string) {
	server, sent := j.nextServer(), time.Now()
	err := j.put(ctx, server, partition, sent.Format(time.StampMicro))
	j.mu.Lock()
	defer j.mu.Unlock()
	sound, _ := j.sortServersLocked()
	took := min(time.Since(sent), time.Since(j.mu.excused))
	if took > j.limits.Outage && slices.Contains(sound, server) && !j.mu.stopped[server] && !j.Failed() {
		j.Fail("rule 2: a write to %s through %s took %v, and returned %v", partition, server, took, err)
	}
}

// judgeOutage applies rule 2, and reports whether another write is due.
func (j *Judge) judgeOutage(partition string) (due bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	since, waiting := j.mu.waiting[partition]
	switch {
	case j.mu.excusesOutage():
		j.mu.excused = time.Now()
		j.mu.waiting[partition] = time.Now()
	case !waiting:
		j.mu.waiting[partition] = time.Now()
	case time.Since(since) >= j.limits.Outage && !j.Failed():
		j.Fail("rule 2: no write to %s has succeeded for %v; the status is %v", partition, time.Since(since), j.mu.status)
	}
	return j.mu.oneBadDisk || !j.config.FullLoad // the full load has enough writes of its own for rule 1
}

// ForgetWrites excepts the writes so far from rule 1, because a restore or a recovery may have discarded them.
func (j *Judge) ForgetWrites() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.mu.acknowledged = nil
}

// ForgetWritesSince excepts the writes from rule 1 that were acknowledged from t until now.
func (j *Judge) ForgetWritesSince(t time.Time) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.mu.acknowledged = slices.DeleteFunc(j.mu.acknowledged, func(w write) bool { return !w.acknowledged.Before(t) })
}

// judgeKeys applies rule 1.
func (j *Judge) judgeKeys(servers []string) {
	for _, server := range servers {
		j.await("rule 1: "+server+" has every acknowledged write", j.limits.Outage+j.config.Heartbeat(), func(ctx context.Context) error {
			return j.hasAll(ctx, server)
		})
	}
}

func (j *Judge) hasAll(ctx context.Context, server string) error {
	has := map[string]map[string]string{}
	for _, partition := range j.config.Partitions() {
		values, err := j.cluster.List(ctx, server, partition, keyPrefix)
		if err != nil {
			return err
		}
		has[partition] = values
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	lost := slices.DeleteFunc(slices.Clone(j.mu.acknowledged), func(w write) bool { return has[w.partition][w.key] == w.value })
	if len(lost) > 0 {
		return fmt.Errorf("it lacks %d of %d, first %s in %s", len(lost), len(j.mu.acknowledged), lost[0].key, lost[0].partition)
	}
	return nil
}
