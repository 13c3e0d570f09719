// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// bounds are how long a cluster may take for something when the last fault is over.
type bounds struct {
	// write: an engine that died of its disk is started again after maxDelay at the latest, and elections take seconds.
	write time.Duration
	// agree: followers get snapshots, and logs come back from their side.
	agree time.Duration
	ask   time.Duration // for one question
}

var (
	inVirtualTime = bounds{write: 30 * time.Second, agree: 2 * time.Minute, ask: 2 * time.Second}
	// ofProcesses is for a machine that has other things to do.
	ofProcesses = bounds{write: 2 * time.Minute, agree: 8 * time.Minute, ask: 10 * time.Second}
)

// judge waits until a cluster is well again, and looks at what it made of the history.
func (j *journal) judge(h *history, all []target, in bounds) {
	j.until("every server takes a write", in.write, in.ask, func(ctx context.Context) error {
		for _, to := range all {
			if err := to.api.Put(ctx, h.prefix+"end/"+to.name, nil, api.Write{}); err != nil {
				return err
			}
		}
		return nil
	})
	j.until("all servers are the same", in.agree, in.ask, func(ctx context.Context) error { return agree(ctx, all) })
	j.until("every server says how its log is", in.ask, in.ask, func(ctx context.Context) error { return j.judgeLogs(ctx, all) })
	j.until("a server lists its keys", in.ask, in.ask, func(ctx context.Context) error {
		pairs, _, err := all[0].api.List(ctx, h.prefix, api.Read{Consistency: api.Consistent})
		if err == nil {
			j.judgeKeys(h, pairs)
		}
		return err
	})
}

// until asks until the answer is no error.
func (j *journal) until(what string, bound, ask time.Duration, check func(context.Context) error) {
	for began := time.Now(); ; time.Sleep(250 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(context.Background(), ask)
		err := check(ctx)
		cancel()
		if err == nil {
			j.note("%s: after %v", what, time.Since(began))
			return
		}
		if time.Since(began) > bound {
			j.fail("%s: not after %v: %v", what, bound, err)
			return
		}
	}
}

// agree compares state and configuration of all servers.
func agree(ctx context.Context, all []target) error {
	var first []api.KVPair
	var config []api.RaftServer
	for i, to := range all {
		pairs, _, err := to.api.List(ctx, "", api.Read{Consistency: api.Stale})
		if err != nil {
			return err
		}
		c, err := to.api.RaftConfiguration(ctx, "")
		if err != nil {
			return err
		}
		for j := range c.Servers {
			c.Servers[j].LastIndex, c.Servers[j].Leader = 0, false
		}
		if i == 0 {
			first, config = pairs, c.Servers
			continue
		}
		if !reflect.DeepEqual(config, c.Servers) {
			return fmt.Errorf("the configuration is %+v on %s, and %+v on %s", config, all[0].name, c.Servers, to.name)
		}
		if key, here, there := difference(first, pairs); key != "" {
			return fmt.Errorf("%s is %+v on %s, and %+v on %s", key, here, all[0].name, there, to.name)
		}
	}
	if i := slices.IndexFunc(config, func(s api.RaftServer) bool { return !s.Voter }); i >= 0 {
		return fmt.Errorf("%s has no vote", config[i].ID)
	}
	if len(config) != len(all) {
		return fmt.Errorf("the configuration has %d servers, not %d", len(config), len(all))
	}
	return nil
}

// judgeLogs asks for what the verification of the logs found, which compares them with what their leaders wrote.
func (j *journal) judgeLogs(ctx context.Context, all []target) error {
	for _, to := range all {
		node, err := to.api.Stores(ctx)
		if err != nil {
			return err
		}
		for _, s := range node.Stores {
			if v := s.Verification; v != nil && v.LastFailure != nil {
				j.fail("%s found damage in its log: %+v", to.name, *v.LastFailure)
			}
		}
	}
	return nil
}

// difference is the first key that is not the same in two states, each in order of its keys.
func difference(a, b []api.KVPair) (key string, inA, inB api.KVPair) {
	for i := range max(len(a), len(b)) {
		inA, inB = api.KVPair{}, api.KVPair{}
		if i < len(a) {
			inA = a[i]
		}
		if i < len(b) {
			inB = b[i]
		}
		if !reflect.DeepEqual(inA, inB) {
			return cmp.Or(inA.Key, inB.Key), inA, inB
		}
	}
	return "", inA, inB
}

// judgeKeys looks for every key whose write was acknowledged, and for those that nobody took.
func (j *journal) judgeKeys(h *history, pairs []api.KVPair) {
	there := map[string]bool{}
	for _, p := range pairs {
		there[p.Key] = string(p.Value) == p.Key
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	var lost, refused []string
	for key := range h.acked {
		if !there[key] {
			lost = append(lost, key)
		}
	}
	for key := range h.refused {
		if there[key] {
			refused = append(refused, key)
		}
	}
	slices.Sort(lost)
	slices.Sort(refused)
	if len(h.wrong) > 0 {
		j.fail("%d answers that no fault explains: %v", len(h.wrong), h.wrong[0])
	}
	if len(lost) > 0 {
		j.fail("%d of %d acknowledged keys are gone: %v", len(lost), len(h.acked), lost)
	}
	if len(refused) > 0 {
		j.fail("%d keys are there whose writers were told that nobody took them: %v", len(refused), refused)
	}
}

// checkTime bounds the search for an order.
const checkTime = 30 * time.Second

// judgeRegisters has porcupine look for an order in which all answers make sense. It runs outside of a
// bubble: what it bounds is the search itself.
func (j *journal) judgeRegisters(h *history) {
	if j.registersAre(h, "consistent", api.Consistent) {
		j.registersAre(h, "default", api.Consistent, api.Default)
	}
}

// registersAre looks for an order of writes and of some reads.
func (j *journal) registersAre(h *history, what string, reads ...api.Consistency) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for key, ops := range h.ops {
		ops = slices.DeleteFunc(slices.Clone(ops), func(op porcupine.Operation) bool {
			in := op.Input.(input)
			return in.kind == read && !slices.Contains(reads, in.how)
		})
		switch porcupine.CheckOperationsTimeout(register, ops, checkTime) {
		case porcupine.Ok:
			continue
		case porcupine.Unknown:
			j.count("registers that took too long to check")
			continue
		}
		var lines []string
		slices.SortFunc(ops, func(a, b porcupine.Operation) int { return int(a.Call - b.Call) })
		for _, op := range ops {
			lines = append(lines, fmt.Sprintf("  %9.3f %9.3f  client %d: %v → %v",
				time.Duration(op.Call).Seconds(), time.Duration(op.Return).Seconds(), op.ClientId, op.Input, op.Output))
		}
		j.fail("no order of the operations on %s explains its %s reads:\n%s", key, what, strings.Join(lines, "\n"))
		return false
	}
	return true
}
