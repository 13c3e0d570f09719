// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// at returns a request to node a that is sent in the given second and takes half a second.
func at(second int, o outcome) op {
	call := time.Duration(second) * time.Second
	return op{node: "a", call: call, ret: call + time.Second/2, outcome: o}
}

func acked(second int) op { return at(second, acknowledged) }

// wantFinding requires an error that contains want, or no error if want is empty.
func wantFinding(t *testing.T, name string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("%s: got %v, want %q", name, err, want)
	}
}

func TestRegisterChecker(t *testing.T) {
	write := func(o op, value string) registerOp { return registerOp{op: o, kind: put, value: value} }
	get := func(o op, c api.Consistency, value string) registerOp {
		return registerOp{op: o, kind: read, consistency: c, found: registerState{value: value}}
	}
	cas := func(o op, value string, ok bool) registerOp {
		return registerOp{op: o, kind: compareAndSet, value: value, ok: ok}
	}
	acquire := func(o op, session string) registerOp {
		return registerOp{op: o, kind: lock, value: session, session: session, ok: true}
	}
	for name, tc := range map[string]struct {
		ops  []registerOp
		want string
	}{
		"old stale read":   {[]registerOp{write(acked(1), "x"), write(acked(2), "y"), get(acked(3), api.Stale, "x")}, ""},
		"late write":       {[]registerOp{write(at(1, unknown), "x"), write(acked(2), "y"), get(acked(3), api.Default, "x")}, ""},
		"old default read": {[]registerOp{write(acked(1), "x"), write(acked(2), "y"), get(acked(3), api.Default, "x")}, "not linearizable"},
		"rejected write":   {[]registerOp{write(at(1, rejected), "x"), get(acked(2), api.Stale, "x")}, "not written"},
		"failed CAS":       {[]registerOp{write(acked(1), "x"), cas(acked(2), "y", false), get(acked(3), api.Stale, "y")}, "not written"},
		"two CAS winners":  {[]registerOp{cas(acked(1), "x", true), cas(acked(1), "y", true)}, "not linearizable"},
		"two holders":      {[]registerOp{acquire(acked(1), "s"), acquire(acked(2), "t")}, "not linearizable"},
	} {
		_, err := checkRegister(tc.ops)
		wantFinding(t, name, err, tc.want)
	}
}

func TestSetChecker(t *testing.T) {
	present := []string{"dir/x"}
	for name, tc := range map[string]struct {
		add, remove outcome
		consistency api.Consistency
		found       []string
		want        string
	}{
		"present":          {acknowledged, rejected, api.Default, present, ""},
		"possibly removed": {acknowledged, unknown, api.Default, nil, ""},
		"added late":       {unknown, acknowledged, api.Default, present, ""},
		"stale":            {acknowledged, rejected, api.Stale, nil, ""},
		"lost":             {acknowledged, rejected, api.Default, nil, "is missing"},
		"not removed":      {acknowledged, acknowledged, api.Default, present, "after its deletion"},
		"rejected":         {rejected, rejected, api.Stale, present, "not written"},
		"never sent":       {unknown, rejected, api.Stale, []string{"y"}, "not written"},
	} {
		var s set
		s.adds.add(setWrite{at(1, tc.add), "dir/x"})
		s.removes.add(setWrite{at(2, tc.remove), "dir/"})
		s.reads.add(setRead{op: acked(3), consistency: tc.consistency, found: tc.found})
		wantFinding(t, name, s.check(), tc.want)
	}
}

func TestTransactionChecker(t *testing.T) {
	x, y := api.KVPair{Value: []byte("x")}, api.KVPair{Value: []byte("y")}
	for name, tc := range map[string]struct {
		pairs []api.KVPair
		want  string
	}{
		"complete":    {[]api.KVPair{x, x, x}, ""},
		"partial":     {[]api.KVPair{x, x}, "not atomic"},
		"mixed":       {[]api.KVPair{x, x, y}, "not atomic"},
		"two indexes": {[]api.KVPair{x, x, {Value: x.Value, ModifyIndex: 1}}, "not atomic"},
		"aborted":     {[]api.KVPair{y, y, y}, "not committed"},
	} {
		var w transactions
		w.writes.add(setWrite{acked(1), "x"})
		w.writes.add(setWrite{at(2, rejected), "y"})
		w.reads.add(txnRead{acked(3), tc.pairs})
		wantFinding(t, name, w.check(), tc.want)
	}
}

func TestLockChecker(t *testing.T) {
	for name, tc := range map[string]struct {
		gone op
		wins []lockWin
		want string
	}{
		"after the delay":  {acked(10), []lockWin{{acked(15), "s"}, {acked(16), "s"}}, ""},
		"while held":       {acked(10), []lockWin{{acked(9), "s"}}, "mutual exclusion"},
		"during the delay": {acked(10), []lockWin{{acked(14), "s"}}, "lock delay"},
		"two winners":      {acked(10), []lockWin{{acked(15), "s"}, {acked(16), "t"}}, "two sessions"},
		"early expiry":     {acked(9), nil, "expired early"},
	} {
		r := lockRound{validUntil: 10 * time.Second, delay: 5 * time.Second, gone: &tc.gone, wins: records[lockWin]{items: tc.wins}}
		wantFinding(t, name, r.check(), tc.want)
	}
}

func TestLockExplanationChecker(t *testing.T) {
	const wrong = "does not name the holder"
	for name, tc := range map[string]struct {
		got  lockExplanation
		want string
	}{
		"first holder":        {lockExplanation{acked(9), []string{"first"}}, ""},
		"free while held":     {lockExplanation{acked(9), nil}, wrong},
		"between two holders": {lockExplanation{acked(12), nil}, ""},
		"second holder":       {lockExplanation{acked(16), []string{"second"}}, ""},
		"former holder":       {lockExplanation{acked(16), []string{"first"}}, wrong},
	} {
		r := lockRound{session: "first", validUntil: 10 * time.Second}
		r.wins.add(lockWin{acked(15), "second"})
		r.explanations.add(tc.got)
		wantFinding(t, name, r.check(), tc.want)
	}
}

func TestWatchChecker(t *testing.T) {
	older, newer := version{1, "x"}, version{2, "y"}
	blocked := op{ret: time.Minute, outcome: rejected}
	for name, tc := range map[string]struct {
		poll poll
		want string
	}{
		"in time":           {poll{op: acked(2), known: older, got: newer, maxSilence: maxSilence}, ""},
		"no change":         {poll{op: blocked, known: newer, maxSilence: maxSilence}, ""},
		"paused node":       {poll{op: blocked, known: older}, ""},
		"lagging server":    {poll{op: acked(2), got: older, stale: true, process: "b/1"}, ""},
		"silent":            {poll{op: blocked, known: older, maxSilence: maxSilence}, "silent"},
		"lower index":       {poll{op: acked(2), got: older}, "decreased"},
		"lower stale index": {poll{op: acked(2), got: older, stale: true, process: "a/1"}, "decreased"},
		"unchanged index":   {poll{op: acked(2), got: version{2, "z"}}, "same index"},
	} {
		var w watch
		w.polls.add(poll{op: acked(1), got: newer})
		w.polls.add(poll{op: acked(1), got: newer, stale: true, process: "a/1"})
		w.polls.add(tc.poll)
		wantFinding(t, name, w.check(), tc.want)
	}
}

func TestUnchangedListMayKeepItsIndex(t *testing.T) {
	known := version{1, "x"}
	for name, tc := range map[string]struct {
		seen version
		poll poll
		want string
	}{
		"unchanged list": {version{2, "x"}, poll{op: acked(2), known: known, got: known, recurses: true}, ""},
		"outdated list":  {version{2, "y"}, poll{op: acked(2), known: known, got: known, recurses: true}, "decreased"},
		"without index":  {version{2, "x"}, poll{op: acked(2), got: known, recurses: true}, "decreased"},
		"single key":     {version{2, "x"}, poll{op: acked(2), known: known, got: known}, "decreased"},
	} {
		var w watch
		w.polls.add(poll{op: acked(1), got: tc.seen})
		w.polls.add(tc.poll)
		wantFinding(t, name, w.check(), tc.want)
	}
}

func TestListThatRecursLaterExcusesNoOutdatedOne(t *testing.T) {
	known := version{1, "x"}
	var w watch
	w.polls.add(poll{op: acked(1), got: version{2, "y"}})
	w.polls.add(poll{op: acked(2), known: known, got: known, recurses: true})
	w.polls.add(poll{op: acked(3), got: version{2, "y"}})
	w.polls.add(poll{op: acked(4), got: version{9, "x"}})
	wantFinding(t, "outdated list", w.check(), "decreased")
}

func TestWatchMaySleepThroughAnUndoneChange(t *testing.T) {
	known := version{1, "x"}
	undo := func(at time.Duration, v version) poll {
		return poll{op: op{call: at, ret: at, outcome: acknowledged}, got: v}
	}
	for name, tc := range map[string]struct {
		later   poll
		missing bool
		want    string
	}{
		"undone in time":  {undo(maxSilence/2, version{3, "x"}), false, ""},
		"missing key":     {undo(maxSilence/2, version{3, "x"}), true, "silent"},
		"undone too late": {undo(2*maxSilence, version{3, "x"}), false, "silent"},
		"changed again":   {undo(maxSilence/2, version{3, "z"}), false, "silent"},
	} {
		var w watch
		w.polls.add(poll{op: acked(1), got: version{2, "y"}})
		w.polls.add(tc.later)
		w.polls.add(poll{op: op{call: 2 * time.Second, ret: time.Minute, outcome: rejected}, known: known, missing: tc.missing, maxSilence: maxSilence})
		wantFinding(t, name, w.check(), tc.want)
	}
}

func TestWatchOfAMissingKeyReturnsAfterAnEarlierCreation(t *testing.T) {
	for name, tc := range map[string]struct {
		creation poll
		want     string
	}{
		"seen by a stale read":  {poll{op: acked(1), got: version{2, "y"}, stale: true}, "silent"},
		"seen during the query": {poll{op: acked(3), got: version{2, "y"}}, ""},
	} {
		var w watch
		w.polls.add(tc.creation)
		w.polls.add(poll{op: acked(4), got: version{index: 3}})
		blocked := op{call: 2 * time.Second, ret: time.Minute, outcome: rejected}
		w.polls.add(poll{op: blocked, known: version{index: 1}, missing: true, maxSilence: maxSilence})
		wantFinding(t, name, w.check(), tc.want)
	}
}

func TestTokenChecker(t *testing.T) {
	for name, tc := range map[string]struct {
		uses []tokenUse
		want string
	}{
		"catching up":    {[]tokenUse{{at(6, rejected), "a"}, {acked(7), "a"}, {at(8, rejected), "a"}}, ""},
		"lagging server": {[]tokenUse{{acked(1), "a"}, {at(6, rejected), "a"}, {acked(7), "b"}}, ""},
		"accepted again": {[]tokenUse{{acked(1), "a"}, {at(6, rejected), "a"}, {acked(7), "a"}}, "accepted again"},
		"forgotten":      {[]tokenUse{{acked(1), "a"}, {at(2, rejected), "a"}}, "without a deletion"},
	} {
		tok := token{uses: records[tokenUse]{items: tc.uses}}
		tok.deletes.add(acked(5))
		wantFinding(t, name, tok.check(), tc.want)
	}
}

func TestStaleChecker(t *testing.T) {
	for name, tc := range map[string]struct {
		servers []string
		rows    int
		want    string
	}{
		"older state": {[]string{"a"}, 1, ""},
		"new server":  {[]string{"a", "b"}, 0, ""},
		"empty again": {[]string{"a"}, 0, "empty state"},
	} {
		var w staleReads
		w.reads.add(staleRead{op: acked(1), servers: []string{"a"}, rows: 2})
		w.reads.add(staleRead{op: acked(2), servers: tc.servers, rows: tc.rows})
		wantFinding(t, name, w.check(), tc.want)
	}
}

func TestAgentServiceChecker(t *testing.T) {
	for name, tc := range map[string]struct {
		register, deregister outcome
		catalog              []string
		want                 string
	}{
		"registered":       {acknowledged, rejected, []string{"x"}, ""},
		"possibly removed": {acknowledged, unknown, nil, ""},
		"missing":          {acknowledged, rejected, nil, "in the catalog: false"},
		"not removed":      {acknowledged, acknowledged, []string{"x"}, "in the catalog: true"},
		"rejected":         {rejected, rejected, []string{"x"}, "in the catalog: true"},
	} {
		wantFinding(t, name, agentService{id: "x", register: tc.register, deregister: tc.deregister}.check(tc.catalog), tc.want)
	}
}
