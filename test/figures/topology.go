// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"encoding/json"
	"fmt"
	"time"
)

// The parts regions, zones and slow-disks, which are rows of bench -topology.

// A quantity is what a row measures. It determines the row's physical limit.
type quantity struct {
	// clients is the size of a closed loop whose writes per second are measured. It is 0 for a time.
	clients int
	// flush is the time that the row adds to each sync, beyond that of its topology.
	flush time.Duration
	// unbounded is set for a time that depends on timeouts, and for memory.
	unbounded bool
}

func topologyStep(row string, q quantity, takes time.Duration) step {
	return step{
		name: row, program: benchProgram, runsFlag: "-runs", runs: minRuns, takes: takes, needsSpareCPU: true,
		args: "-rows " + row + " -dir /var/tmp -warmup 500ms -duration 2s", smokeArgs: "-warmup 100ms -duration 500ms",
		parse: q.parse,
	}
}

func regionSteps() []step {
	// An election depends on random timeouts, and so needs more runs.
	kill := topologyStep("kill", quantity{unbounded: true}, 40*time.Second)
	kill.runs = 5
	hang := topologyStep("hang", quantity{}, 50*time.Second)
	hang.args += " -duration 5s"
	return []step{topologyStep("latency", quantity{}, 30*time.Second), topologyStep("few-clients", quantity{clients: 8}, 30*time.Second), kill, hang}
}

func zoneSteps() []step {
	throughput := topologyStep("zone-throughput", quantity{clients: 64}, 30*time.Second)
	throughput.needsSpareCPU = false
	memory := topologyStep("zone-memory", quantity{unbounded: true}, 4*time.Minute)
	memory.needsSpareCPU = false
	return []step{topologyStep("zone-latency", quantity{}, 30*time.Second), throughput, memory}
}

func slowDiskSteps() []step {
	return []step{
		topologyStep("flush-120", quantity{clients: 16, flush: 120 * time.Millisecond}, 40*time.Second),
		topologyStep("kill-120", quantity{unbounded: true}, 35*time.Second),
	}
}

// result is the name of a row's only figure.
const result = "result"

func (q quantity) parse(output []byte) ([]run, error) {
	type samples struct {
		Runs []struct {
			Value   float64
			Failure string
			Busy    float64 `json:"cpu_busy"`
		}
	}
	var report struct {
		Rows []struct {
			Unit     string
			Topology struct {
				AB   time.Duration `json:"a_b_ns"`
				AC   time.Duration `json:"a_c_ns"`
				Sync time.Duration `json:"sync_ns"`
			}
			Holdfast, Peer samples
		}
	}
	if err := json.Unmarshal(output, &report); err != nil {
		return nil, err
	}
	if len(report.Rows) != 1 || len(report.Rows[0].Holdfast.Runs) != len(report.Rows[0].Peer.Runs) {
		return nil, errNoResult
	}
	row := report.Rows[0]
	roundTrip := min(row.Topology.AB, row.Topology.AC)
	// A write needs a round trip to the nearest follower, and that follower's sync.
	write := roundTrip + row.Topology.Sync + q.flush
	factor, ok := map[string]float64{"round trips": milliseconds(roundTrip), "s": 1000, "/s": 1, "MB": 1}[row.Unit]
	if !ok {
		return nil, fmt.Errorf("unknown unit %q", row.Unit)
	}
	runs := make([]run, len(row.Holdfast.Runs))
	for i := range runs {
		r, ours, theirs := &runs[i], row.Holdfast.Runs[i], row.Peer.Runs[i]
		r.set(result, holdfast, ours.Value*factor, ours.Failure)
		r.set(result, peer, theirs.Value*factor, theirs.Failure)
		r.Busy = significant(max(ours.Busy, theirs.Busy), 2)
		switch {
		case q.clients > 0:
			r.set(result, ceiling, float64(q.clients)/write.Seconds(), "")
		case !q.unbounded:
			r.set(result, floor, milliseconds(write), "")
		}
	}
	return runs, nil
}

type topologyRow struct {
	step, title string
	unit        unit
}

func topologyTable(rec record, peerName string, rows ...topologyRow) string {
	t := table{{"measurement", "Holdfast", peerName, "ratio", "physical limit", "CPUs busy", "runs"}}
	for _, row := range rows {
		runs := rec.Steps[row.step]
		if runs == nil {
			continue
		}
		var busiest float64
		for _, r := range runs {
			busiest = max(busiest, r.Busy)
		}
		t = append(t, append(compare(row.title, runs, result, row.unit), limit(runs, result, row.unit), fmt.Sprintf("%.0f %%", 100*busiest), fmt.Sprint(len(runs))))
	}
	return t.String()
}

func renderRegions(rec record) string {
	return topologyTable(rec, rec.Etcd,
		topologyRow{"latency", "Median write, at 200 writes per second", millis},
		topologyRow{"few-clients", "Writes per second of 8 clients", plain},
		topologyRow{"kill", "Time without writes after the leader is killed", millis},
		topologyRow{"hang", "Slowest write while the leader's data disk hangs for 5 s", millis})
}

func renderZones(rec record) string {
	return topologyTable(rec, rec.Etcd,
		topologyRow{"zone-latency", "Median write, at 200 writes per second", millis},
		topologyRow{"zone-throughput", "Writes per second of 64 clients, which the CPUs may limit", plain},
		topologyRow{"zone-memory", "Resident memory of a server with 100,000 keys of 1 KB", megabytes})
}

func renderSlowDisks(rec record) string {
	return topologyTable(rec, "peer",
		topologyRow{"flush-120", "Writes per second of 16 clients. The peer is Holdfast without side disks", plain},
		topologyRow{"kill-120", "Time until the first write after the leader is killed. The peer is " + rec.Etcd, millis})
}
