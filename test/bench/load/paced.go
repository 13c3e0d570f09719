// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package load

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/drill/pace"
)

// Paced is the operation that writes unique keys at a fixed rate, regardless of the store's latency, and then verifies
// the acknowledged keys on every node. Writes during the warm-up are counted only if they fail.
const Paced = "paced"

// Lister reads the keys under a prefix from one node's local state. A Client must implement it to run a paced load.
type Lister interface {
	List(ctx context.Context, endpoint int, prefix string) (map[string][]byte, error)
}

// Trace records every operation of a paced load.
type Trace struct {
	Ops    []Op   `json:"ops"`
	Unsent int    `json:"unsent"` // due but never started
	Nodes  []Kept `json:"nodes"`  // by endpoint
}

// Op is one operation. Times are in nanoseconds since the Unix epoch.
type Op struct {
	Due    int64 `json:"due"`
	Ended  int64 `json:"ended"`
	Failed bool  `json:"failed,omitempty"`
}

// Kept counts the acknowledged keys on one node.
type Kept struct {
	Keys    int    `json:"keys"` // excluding the warm-up
	Missing int    `json:"missing"`
	Wrong   int    `json:"wrong"`
	Error   string `json:"error,omitempty"`
}

// Timing of the verification reads.
const (
	keptBound = 2 * time.Minute // for a node to catch up
	keptPause = 200 * time.Millisecond
)

type paced struct {
	spec    Spec
	from    time.Time // the end of the warm-up
	clients []Client
	mu      struct {
		sync.Mutex
		ops   []pace.Op
		first error
	}
}

func runPaced(ctx context.Context, spec Spec, client func(int) Client) (Result, error) {
	lister, ok := client(0).(Lister)
	if !ok {
		return Result{}, fmt.Errorf("%w: this system's client cannot list one node's keys", ErrSpec)
	}
	p := &paced{spec: spec, from: time.Now().Add(spec.Warmup)}
	for i := range spec.Clients {
		p.clients = append(p.clients, client(i))
	}
	plan := pace.Plan{Clients: spec.Clients, Rate: spec.Rate, Timeout: spec.Timeout}
	l, err := pace.Start(ctx, plan, p.put, p.record)
	if err != nil {
		return Result{}, errors.Join(ErrSpec, err)
	}
	select {
	case <-time.After(spec.Warmup + spec.Duration):
	case <-ctx.Done():
	}
	t := &Trace{Unsent: l.Stop(spec.Timeout)}
	measured := slices.DeleteFunc(slices.Clone(p.mu.ops), p.warms)
	s := pace.Summarize(measured)
	r := Result{
		Operations: int64(s.Acknowledged), Errors: int64(s.Errors), Throughput: float64(s.Acknowledged) / spec.Duration.Seconds(),
		P50: s.P50, P99: s.P99, P999: s.P999, Max: s.Worst, Trace: t,
	}
	if p.mu.first != nil {
		r.FirstError = p.mu.first.Error()
	}
	for _, o := range measured {
		t.Ops = append(t.Ops, Op{Due: o.Due.UnixNano(), Ended: o.Ended.UnixNano(), Failed: o.Err != nil})
	}
	t.Nodes = make([]Kept, len(spec.Endpoints))
	var wg sync.WaitGroup
	for i := range t.Nodes {
		wg.Go(func() { t.Nodes[i] = p.kept(ctx, lister, i) })
	}
	wg.Wait()
	return r, ctx.Err()
}

// warms reports whether o is a successful write of the warm-up.
func (p *paced) warms(o pace.Op) bool { return o.Due.Before(p.from) && o.Err == nil }

func (p *paced) prefix(client int) string   { return fmt.Sprintf("paced/%d/%d/", p.spec.Seed, client) }
func (p *paced) key(client, seq int) string { return fmt.Sprintf("%s%08d", p.prefix(client), seq) }

// value returns an incompressible value derived from key.
func (p *paced) value(key string) []byte {
	var value []byte
	for i := 0; len(value) < p.spec.ValueSize; i++ {
		sum := sha256.Sum256(fmt.Appendf(nil, "%s %d", key, i))
		value = append(value, sum[:]...)
	}
	return value[:p.spec.ValueSize]
}

func (p *paced) put(ctx context.Context, client, seq int) error {
	key := p.key(client, seq)
	return p.clients[client].Put(ctx, key, p.value(key))
}

func (p *paced) record(o pace.Op) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.ops = append(p.mu.ops, o)
	if o.Err != nil && p.mu.first == nil {
		p.mu.first = o.Err
	}
}

// kept polls one node until it has all acknowledged keys or keptBound expires.
func (p *paced) kept(ctx context.Context, from Lister, endpoint int) (k Kept) {
	ctx, cancel := context.WithTimeout(ctx, keptBound)
	defer cancel()
	for {
		now, err := p.look(ctx, from, endpoint)
		switch {
		case err == nil:
			k = now
		case k == Kept{}: // an earlier result takes precedence over the error
			k.Error = err.Error()
		}
		if err == nil && now.Missing == 0 {
			return k
		}
		select {
		case <-ctx.Done():
			return k
		case <-time.After(keptPause):
		}
	}
}

func (p *paced) look(ctx context.Context, from Lister, endpoint int) (k Kept, err error) {
	there := make([]map[string][]byte, p.spec.Clients)
	for i := range there {
		if there[i], err = from.List(ctx, endpoint, p.prefix(i)); err != nil {
			return k, err
		}
	}
	for _, o := range p.mu.ops {
		if o.Err != nil {
			continue
		}
		key := p.key(o.Client, o.Seq)
		value, ok := there[o.Client][key]
		switch {
		case !ok:
			k.Missing++
		case !bytes.Equal(value, p.value(key)):
			k.Wrong++
		case !p.warms(o):
			k.Keys++
		}
	}
	return k, nil
}
