// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// BenchmarkHashOverhead compares write throughput with and without state hashing. Each
// iteration is one pair of windows, in alternating order; use -benchtime 16x.
//
// It measures the worst case: the interval is so short that only the CPU budget limits
// hashing, as it does with the default interval once the data is large.
func BenchmarkHashOverhead(b *testing.B) {
	const keys, clients, window = 50_000, 64, 3 * time.Second
	c := New(b, Options{Configure: production})
	leader, value := c.Leader("default"), make([]byte, valueBytes)
	var writes atomic.Int64
	writeWhile := func(more func() bool) {
		var wg sync.WaitGroup
		for range clients {
			wg.Go(func() {
				for more() {
					cmd := kv.Command{Op: kv.OpPut, Key: fmt.Sprint("bench/", writes.Add(1)%keys), Value: value}
					if _, err := c.Node(leader).Apply(b.Context(), "default", cmd); err != nil {
						b.Error(err)
						return
					}
				}
			})
		}
		wg.Wait()
	}
	hashedAt := func() uint64 {
		if h := c.partition(leader).StateHash; h != nil {
			return h.Index
		}
		return 0
	}
	writeWhile(func() bool { return writes.Load() < keys })

	const off, on = 0, 1
	var total [2]float64
	var sum, squares, hashed float64
	for pair := 0; b.Loop(); pair++ {
		var rate [2]float64
		before := hashedAt()
		for _, mode := range []int{pair % 2, 1 - pair%2} {
			c.hashEvery([...]string{off: "0s", on: "1ms"}[mode])
			start, first := time.Now(), writes.Load()
			writeWhile(func() bool { return time.Since(start) < window })
			rate[mode] = float64(writes.Load()-first) / time.Since(start).Seconds()
			total[mode] += rate[mode]
		}
		if hashedAt() > before {
			hashed++
		}
		loss := 200 * (rate[off] - rate[on]) / (rate[off] + rate[on])
		sum, squares = sum+loss, squares+loss*loss
	}
	n := float64(b.N)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(total[off]/n, "writes/s-off")
	b.ReportMetric(total[on]/n, "writes/s-on")
	b.ReportMetric(sum/n, "%-loss")
	b.ReportMetric(math.Sqrt(max(0, squares-sum*sum/n)/max(1, n-1)/n), "%-stderr")
	b.ReportMetric(hashed, "pairs-hashed")
}
