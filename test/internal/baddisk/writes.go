// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package baddisk

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// writeInterval is the pause between two writes to a partition. It is shorter than PauseTime.
const writeInterval = 300 * time.Millisecond

// writes is a client that writes new keys through one server, and remembers the acknowledged ones.
type writes struct {
	cluster    Cluster
	through    string
	partitions []string
	serial     atomic.Int64
	cancel     func()
	writers    sync.WaitGroup

	mu struct {
		sync.Mutex
		acknowledged []write
		longest      outage // since start
	}
}

type write struct{ partition, key, value string }

// An outage lasts from the start of a write until that write or a later one is acknowledged.
type outage struct {
	partition string
	began     time.Time
	lasted    time.Duration
	err       error // the first
	excused   time.Duration
}

func (o outage) counted() time.Duration { return o.lasted - o.excused }

func newWrites(c Cluster, through string, partitions []string) *writes {
	return &writes{cluster: c, through: through, partitions: partitions, cancel: func() {}}
}

func (w *writes) put(ctx context.Context, partition, value string) error {
	key := fmt.Sprint("key/", w.serial.Add(1))
	if err := w.cluster.Put(ctx, w.through, partition, key, value); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.acknowledged = append(w.mu.acknowledged, write{partition, key, value})
	return nil
}

// start writes to every partition until stop is called. The first write to each may take longer by grace.
func (w *writes) start(grace time.Duration) {
	ctx, cancel := context.WithCancel(context.Background())
	w.cancel = cancel
	for _, partition := range w.partitions {
		w.writers.Go(func() {
			for excused := grace; ctx.Err() == nil; excused = 0 {
				o := w.putUntilAcknowledged(ctx, partition)
				o.excused = excused
				w.record(o)
				time.Sleep(writeInterval)
			}
		})
	}
}

func (w *writes) putUntilAcknowledged(ctx context.Context, partition string) outage {
	o := outage{partition: partition, began: time.Now()}
	for ctx.Err() == nil {
		err := w.put(ctx, partition, time.Now().Format(time.StampMicro))
		o.lasted = time.Since(o.began)
		if err == nil {
			break
		}
		if o.err == nil {
			o.err = err
		}
		time.Sleep(writeInterval / 3)
	}
	return o
}

func (w *writes) record(o outage) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if o.counted() > w.mu.longest.counted() {
		w.mu.longest = o
	}
}

// stop returns the longest outage since start.
func (w *writes) stop() outage {
	w.cancel()
	w.writers.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	longest := w.mu.longest
	w.mu.longest = outage{}
	return longest
}

// check returns an error unless a server has every acknowledged key with its value.
func (w *writes) check(ctx context.Context, server string) error {
	has := map[string]map[string]string{}
	for _, partition := range w.partitions {
		values, err := w.cluster.List(ctx, server, partition)
		if err != nil {
			return fmt.Errorf("reading from %s: %w", server, err)
		}
		has[partition] = values
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	var lost []write
	for _, one := range w.mu.acknowledged {
		if has[one.partition][one.key] != one.value {
			lost = append(lost, one)
		}
	}
	if len(lost) > 0 {
		return fmt.Errorf("%s lacks %d of %d acknowledged writes, first %v", server, len(lost), len(w.mu.acknowledged), lost[0])
	}
	return nil
}
