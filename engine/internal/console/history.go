// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package console

import (
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// The history keeps 10 minutes at a resolution of one second, and 6 hours at a resolution of ten seconds.
const (
	fineStep   = time.Second
	fineRows   = 600
	coarseRows = 6 * 360
	perCoarse  = 10 // fine rows per coarse row
)

// Columns of a row. They are followed by storeColumns columns for each store.
const (
	colApplied = iota // commands per second that the state machines applied
	colWrites         // writes per second of this node's own clients
	colP50            // latency of those writes, in ms
	colP99
	colMax
	commonColumns
)

const (
	storeSecondary  = iota // s, storage.wal.failover.secondary.duration
	storePrimary           // s, storage.wal.failover.primary.duration
	storeSwitches          // storage.wal.failover.switch.count
	storeFailedOver        // 1 while the log writes to the secondary, else 0
	storeColumns
)

// Column names in the JSON response. A store's column names end with the store's number.
var (
	commonKeys = [commonColumns]string{"applied", "writes", "p50", "p99", "max"}
	storeKeys  = [storeColumns]string{"secondary", "primary", "switches", "over"}
)

// columnKey returns a column's name in the JSON response, such as "p99" or "secondary0".
func columnKey(column int) string {
	if column < commonColumns {
		return commonKeys[column]
	}
	store, kind := (column-commonColumns)/storeColumns, (column-commonColumns)%storeColumns
	return storeKeys[kind] + strconv.Itoa(store)
}

// interval holds the measurements between two samples.
type interval struct {
	length     time.Duration
	writes     distribution
	applied    float64
	appliedFor time.Duration // the part of length for which applied is known
	stores     []float64     // storeColumns values per store, at the end of the interval
}

// merge extends v with the following interval.
func (v *interval) merge(next *interval) {
	v.length += next.length
	v.writes.merge(&next.writes)
	v.applied += next.applied
	v.appliedFor += next.appliedFor
	for i, x := range next.stores {
		if i%storeColumns == storeFailedOver {
			x = max(x, v.stores[i]) // keep a short failover visible in the coarse rows
		}
		v.stores[i] = x
	}
}

func (v *interval) row() []float64 {
	row := []float64{
		colApplied: rate(v.applied, v.appliedFor),
		colWrites:  rate(float64(v.writes.total), v.length),
		colP50:     v.writes.quantile(0.50),
		colP99:     v.writes.quantile(0.99),
		colMax:     v.writes.max(),
	}
	return append(row, v.stores...)
}

func rate(n float64, d time.Duration) float64 {
	if d <= 0 {
		return math.NaN()
	}
	return n / d.Seconds()
}

// history turns intervals into the rows of both rings.
type history struct {
	fine, coarse *ring
	pending      interval // the incomplete coarse row
	merged       int      // fine rows in pending
}

func newHistory(stores int) *history {
	columns := commonColumns + stores*storeColumns
	h := &history{
		fine:   newRing(fineStep, fineRows, columns),
		coarse: newRing(perCoarse*fineStep, coarseRows, columns),
	}
	h.pending.stores = make([]float64, stores*storeColumns)
	return h
}

func (h *history) add(at int64, v *interval) {
	h.fine.push(at, v.row())
	h.pending.merge(v)
	if h.merged++; h.merged < perCoarse {
		return
	}
	h.coarse.push(at, h.pending.row())
	stores := h.pending.stores
	clear(stores)
	h.pending, h.merged = interval{stores: stores}, 0
}

// catchingUp is the lag, in log entries, above which applied commands count as catching up rather than as throughput.
const catchingUp = 256

// progress holds the position of each partition's state machine at one sample.
type progress map[string]struct {
	index  uint64
	behind uint64 // log entries not yet applied
}

func progressOf(s *api.NodeStores) progress {
	p := make(progress)
	for _, st := range s.Stores {
		for _, part := range st.Partitions {
			at := p[part.Name]
			at.index = part.Index
			at.behind = part.LastIndex - min(part.AppliedIndex, part.LastIndex)
			p[part.Name] = at
		}
	}
	return p
}

// appliedSince returns the number of commands applied since an earlier sample. It returns false during log replay and
// after a snapshot was installed, because a restart would otherwise look like a throughput peak.
func (p progress) appliedSince(earlier progress) (float64, bool) {
	var sum float64
	for name, now := range p {
		was, ok := earlier[name]
		if !ok || now.index < was.index || was.behind > catchingUp || now.behind > catchingUp {
			return 0, false
		}
		sum += float64(now.index - was.index)
	}
	return sum, true
}

// storeGauges returns the column values of every store. They are NaN for a store whose log cannot fail over.
func storeGauges(s *api.NodeStores) []float64 {
	out := make([]float64, 0, len(s.Stores)*storeColumns)
	for i := range s.Stores {
		f := &s.Stores[i].Failover
		if !failsOver(f) {
			out = append(out, math.NaN(), math.NaN(), math.NaN(), 0)
			continue
		}
		over := 0.0
		if f.Active == api.Secondary {
			over = 1
		}
		out = append(out, float64(f.SecondaryDurationNS)/1e9, float64(f.PrimaryDurationNS)/1e9, float64(f.SwitchCount), over)
	}
	return out
}

// column is a column in the JSON response. Fractional values have five significant digits, more than a chart can show,
// and null means no data.
type column []float64

// MarshalJSON implements json.Marshaler.
func (c column) MarshalJSON() ([]byte, error) {
	b := make([]byte, 0, 8*len(c)+2)
	b = append(b, '[')
	for i, v := range c {
		if i > 0 {
			b = append(b, ',')
		}
		switch {
		case math.IsInf(v, 0):
			return nil, fmt.Errorf("console: a sample is %v", v)
		case math.IsNaN(v):
			b = append(b, "null"...)
		case v == math.Trunc(v) && math.Abs(v) < 1e15:
			b = strconv.AppendInt(b, int64(v), 10)
		default:
			b = strconv.AppendFloat(b, v, 'g', 5, 64)
		}
	}
	return append(b, ']'), nil
}
