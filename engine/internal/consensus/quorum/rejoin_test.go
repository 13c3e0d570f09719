// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package quorum

import (
	"strings"
	"testing"
	"time"
)

func TestMayRejoin(t *testing.T) {
	three := []Server{voter("a"), voter("b"), voter("c")}
	five := func(e ...Server) []Server {
		return append([]Server{voter("a"), voter("b"), voter("c"), voter("d")}, e...)
	}
	const noMajority, busy = "not a healthy majority", "node e is rejoining"
	for name, tc := range map[string]struct {
		servers []Server
		health  map[string]Health
		asking  []Server
		id      string
		want    Kind
		why     string
	}{
		"healthy others":                {servers: three, id: "b", want: Demote},
		"the leader itself":             {servers: three, id: "a", want: Demote},
		"already demoted":               {servers: []Server{voter("a"), nonvoter("b"), voter("c")}, id: "b"},
		"demoted, and no majority":      {servers: []Server{voter("a"), nonvoter("b"), voter("c")}, health: map[string]Health{"c": {Unheard: true}}, id: "b", why: noMajority},
		"another is down":               {servers: three, health: map[string]Health{"c": {Silent: time.Minute}}, id: "b", why: noMajority},
		"another lags":                  {servers: three, health: map[string]Health{"c": {Behind: 1000}}, id: "b", why: noMajority},
		"the leader, and one is down":   {servers: three, health: map[string]Health{"c": {Silent: time.Minute}}, id: "a", why: noMajority},
		"two voters":                    {servers: three[:2], id: "b", why: noMajority},
		"one voter":                     {servers: three[:1], id: "a", why: noMajority},
		"removed":                       {servers: three, id: "b.1", why: "not a member"},
		"one of five is down":           {servers: five(voter("e")), health: map[string]Health{"e": {Silent: time.Hour}}, id: "b", want: Demote},
		"another was just demoted":      {servers: five(nonvoter("e")), health: map[string]Health{"e": {Silent: time.Second}}, id: "b", why: busy},
		"another is about to be added":  {servers: five(), asking: []Server{voter("e.1")}, id: "b", why: busy},
		"another is catching up":        {servers: five(nonvoter("e.1")), id: "b", why: busy},
		"another never came back":       {servers: five(nonvoter("e")), health: map[string]Health{"e": {Silent: time.Hour}}, id: "b", want: Demote},
		"another is not meant to vote":  {servers: five(nonvoter("x")), id: "b", want: Demote},
		"its own new ID does not count": {servers: five(nonvoter("e")), asking: []Server{voter("e.1")}, id: "e"},
	} {
		v := &Membership{Self: "a", Servers: tc.servers, Health: tc.health, Requests: tc.asking}
		c, why := MayRejoin(v, tc.id, []string{"a", "b", "c", "d", "e"}, testRules)
		if c.Kind != tc.want || c.Kind == Demote && c.Server != nonvoter(tc.id) || !strings.Contains(why, tc.why) || (why == "") != (tc.why == "") {
			t.Errorf("%s: got %+v, %q", name, c, why)
		}
	}
}
