// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package belonging

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
)

var (
	servedAt = time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	before   = servedAt.Add(-time.Minute)
	since    = servedAt.Add(time.Minute)
)

// server turns "a@1" into the server a at 10.0.0.1:8300. Without a name, it has one that is derived from the address.
func server(text string) contract.Server {
	name, host, _ := strings.Cut(text, "@")
	if name == "" {
		name = "ip-10-0-0-" + host
	}
	return contract.Server{Name: name, Address: "10.0.0." + host + ":8300"}
}

func servers(text string) (all []contract.Server) {
	for field := range strings.FieldsSeq(text) {
		all = append(all, server(field))
	}
	return all
}

func addresses(hosts string) (all []string) {
	for host := range strings.FieldsSeq(hosts) {
		all = append(all, server("@"+host).Address)
	}
	return all
}

// at returns the responses of some servers, which otherwise equal like.
func at(responding string, like Response) (all []Response) {
	for _, s := range servers(responding) {
		like.Server = s
		all = append(all, like)
	}
	return all
}

func and(groups ...[]Response) []Response { return slices.Concat(groups...) }

type decision struct {
	node      Node
	responses []Response
	want      Evidence
	cluster   string // with or without evidence
}

// check also requires that the order of the responses does not matter, and that a cluster which is not accepted gets a reason.
func check(t *testing.T, cases map[string]decision) {
	t.Helper()
	rnd := rand.New(rand.NewPCG(1, 1))
	for name, tc := range cases {
		for range 10 {
			rnd.Shuffle(len(tc.responses), func(i, j int) { tc.responses[i], tc.responses[j] = tc.responses[j], tc.responses[i] })
			got := Decide(&tc.node, tc.responses)
			unexplained := got.Evidence == None && got.ClusterID != "" && got.Why == ""
			if got.Evidence != tc.want || got.ClusterID != tc.cluster || unexplained {
				t.Errorf("%s: got %+v, want the cluster %q with the evidence %q", name, got, tc.cluster, tc.want)
				break
			}
		}
	}
}

func client(remembered, configured string) Node {
	return Node{
		Datacenter: "prod", Configured: addresses(configured),
		Former: Former{ID: "own", Servers: servers(remembered), ServedAt: servedAt, WatchedSince: before, Absent: time.Hour},
	}
}

func TestSuccessor(t *testing.T) {
	own := Response{ClusterID: "own"}
	fresh := Response{ClusterID: "other", Origin: api.Origin{BootstrappedAt: since}}
	old := Response{ClusterID: "other", Origin: api.Origin{BootstrappedAt: before}}
	restored := func(id, from string, when time.Time) Response {
		return Response{ClusterID: id, Origin: api.Origin{BootstrappedAt: before, Predecessors: []api.Predecessor{{ClusterID: from, At: when}}}}
	}
	staging := restored("other", "own", since)
	staging.Datacenter, staging.Origin.BootstrappedAt = "staging", since
	yielded := Response{ClusterID: "own", Origin: api.Origin{YieldsTo: "other"}}

	named, derived := client("a@1 b@2 c@3", "1 9"), client("@1 @2 @3", "1")
	unlisted, impatient, redirected := client("a@1 b@2 c@3", "9"), named, client("a@1 b@2 c@3", "8 9")
	impatient.Former.Absent = Patience - 1
	redirected.Former.Redirected = true
	wasOff, upgraded, single := named, named, client("a@1", "1")
	wasOff.Former.WatchedSince = since.Add(time.Hour)
	upgraded.Former.ServedAt = time.Time{}
	single.Former.Absent = 0
	rejoined := Response{ClusterID: "other", Origin: api.Origin{Predecessors: []api.Predecessor{{ClusterID: "own", At: before, Node: "a"}}}}
	check(t, map[string]decision{
		"an outage":                           {named, nil, None, ""},
		"a server of its own responds":        {named, and(at("a@1 b@2", fresh), at("c@3", own)), SameID, "own"},
		"a neighbour at a listed address":     {named, at("x@9", fresh), None, "other"},
		"one server was emptied":              {named, at("a@1", fresh), None, "other"},
		"one server at two addresses":         {named, at("a@1 a@9", fresh), None, "other"},
		"two servers in the place of one":     {named, at("x@1 a@9", fresh), None, "other"},
		"it does not know when it was served": {upgraded, at("a@1 b@2", fresh), None, "other"},
		"a restore while it was off":          {wasOff, at("x@1 y@9", restored("other", "own", since)), Continues, "other"},
		"the same at one address":             {wasOff, at("x@9", restored("other", "own", since)), None, "other"},
		"its server has rejoined the first":   {single, at("a@1", rejoined), Continues, "other"},
		"a rebuild":                           {named, at("a@1 b@2", fresh), InPlace, "other"},
		"a rebuild with other names":          {named, at("x@1 y@2", fresh), InPlace, "other"},
		"a rebuild with derived names":        {derived, at("@1 @2", fresh), InPlace, "other"},
		"a rebuild at other addresses":        {client("a@1 b@2 c@3", "7 8"), at("a@7 b@8", fresh), InPlace, "other"},
		"a rebuild with nothing in common":    {client("a@1 b@2 c@3", "7 8"), at("x@7 y@8", fresh), None, "other"},
		"a rebuild a moment ago":              {impatient, at("a@1 b@2", fresh), None, "other"},
		"an older cluster in their place":     {named, at("a@1 b@2 c@3", old), None, "other"},
		"a cluster of unknown age":            {named, at("a@1 b@2 c@3", Response{ClusterID: "other"}), None, "other"},
		"each server has its own cluster":     {named, and(at("a@1", fresh), at("b@2", Response{ClusterID: "third", Origin: fresh.Origin})), None, "other"},
		"an unlisted rebuild":                 {unlisted, at("a@1 b@2", fresh), InPlace, "other"},
		"unlisted strangers":                  {unlisted, at("a@1 y@2 z@3", fresh), None, "other"},
		"unlisted, with derived names":        {client("@1 @2 @3", "9"), at("@1 @2 @3", fresh), None, "other"},
		"an only server is rebuilt":           {client("a@1", "1"), at("a@1", fresh), InPlace, "other"},
		"only the address of an only one":     {client("@1", "1"), at("@1", fresh), None, "other"},
		"a restore":                           {named, at("x@9", restored("other", "own", since)), Continues, "other"},
		"a copy that ran beside it":           {named, at("x@9", restored("other", "own", before)), None, "other"},
		"a restore of a third cluster":        {named, at("x@9", restored("other", "third", since)), None, "other"},
		"two restores":                        {named, and(at("x@9", restored("other", "own", since)), at("y@1", restored("third", "own", since))), None, "other"},
		"a restore, and a new cluster":        {named, and(at("a@1 b@2", fresh), at("x@9", restored("third", "own", since))), Continues, "third"},
		"all evidence, another datacenter":    {named, at("a@1 b@2 c@3", staging), None, ""},
		"its second cluster has yielded":      {client("a@1", "1 2"), and(at("a@1", yielded), at("b@2", old)), Continues, "other"},
		"it has yielded to a third cluster":   {client("a@1", "1 2"), and(at("a@1", yielded), at("b@2", Response{ClusterID: "third"})), None, "third"},
		"retry_join was replaced":             {redirected, at("x@8 y@9", old), Redirected, "other"},
		"it still leads to its cluster":       {redirected, and(at("x@8", old), at("d@9", own)), SameID, "own"},
	})
}

func TestFirstCluster(t *testing.T) {
	own, other, empty := Response{ClusterID: "own"}, Response{ClusterID: "other"}, Response{}
	listing := Response{ClusterID: "own", Servers: servers("a@1 b@2 c@3")}
	outdated := Response{ClusterID: "other", Servers: servers("x@1 y@2 z@3")}
	removed := server("y@2")
	removed.Removed = 1
	chosen := Response{ClusterID: "other", Chosen: true}

	one, two, three := Node{Configured: addresses("1")}, Node{Configured: addresses("1 2")}, Node{Configured: addresses("1 2 3")}
	keyed, joiner, founder := three, three, three
	keyed.Authenticated = true
	joiner.Self, founder.Self = server("c@3"), server("c@3")
	founder.Founder = true
	check(t, map[string]decision{
		"nothing responds":                    {three, nil, None, ""},
		"only empty servers":                  {three, at("a@1 b@2", empty), None, ""},
		"its only address":                    {one, at("a@1", own), MostAddresses, "own"},
		"one of two":                          {two, at("x@1", other), None, "other"},
		"a host with both IP versions":        {Node{Configured: append(addresses("1"), "[fd00::1]:8300")}, at("a@1", own), OnlyCluster, "own"},
		"its servers are still empty":         {three, and(at("a@1 b@2", empty), at("x@3", other)), None, "other"},
		"it assists a founder":                {joiner, and(at("x@1", other), at("b@2", Response{Founder: true})), None, "other"},
		"one of three":                        {three, at("x@1", other), None, "other"},
		"one of three, with its key":          {keyed, at("a@1", own), OnlyCluster, "own"},
		"one that lists the others":           {three, at("a@1", listing), OnlyCluster, "own"},
		"one with the same retry_join":        {three, at("a@1", Response{ClusterID: "own", Known: addresses("1 2 3")}), OnlyCluster, "own"},
		"one that has removed a server there": {three, at("x@1", Response{ClusterID: "other", Servers: []contract.Server{removed}, Known: addresses("1 2")}), None, "other"},
		"one that lists a server of its own":  {three, and(at("x@1", outdated), at("b@2 c@3", own)), MostAddresses, "own"},
		"a join does not overrule its list":   {three, and(at("a@1", listing), at("x@9", chosen)), OnlyCluster, "own"},
		"one address with two clusters":       {Node{ClusterID: "own"}, and(at("a@1", own), at("x@1", other)), OnlyCluster, "own"},
		"two of five":                         {Node{Configured: addresses("1 2 3 4 5")}, at("a@1 b@2", own), OnlyCluster, "own"},
		"two against one":                     {three, and(at("a@1 b@2", own), at("x@3", other)), MostAddresses, "own"},
		"one against one":                     {keyed, and(at("a@1", own), at("x@3", other)), None, "other"},
		"an emptied server beside it":         {three, and(at("a@1", other), at("b@2", listing)), OnlyCluster, "own"},
		"an operator settles a doubt":         {three, and(at("a@1", own), at("x@3", chosen)), Chosen, "other"},
		"a join does not overrule most":       {three, and(at("a@1 b@2", own), at("x@9", chosen)), MostAddresses, "own"},
		"many invitations overrule no list":   {three, and(at("a@1", listing), at("x@7 y@8 z@9", chosen)), OnlyCluster, "own"},
		"its own servers are too old":         {three, and(at("a@1 b@2", Response{ClusterID: "own", TooOld: true}), at("x@3", other)), None, ""},
		"a foreign twin excuses no old server": {Node{Datacenter: "prod", Configured: addresses("1 2 3")},
			and(at("a@1 b@2", Response{ClusterID: "own", TooOld: true}), at("x@3", Response{ClusterID: "own", Datacenter: "staging"})), None, ""},
		"a choice without a list":        {Node{}, at("x@9", chosen), Chosen, "other"},
		"a seed, and an empty server":    {joiner, and(at("a@1", own), at("b@2", empty)), OnlyCluster, "own"},
		"a neighbour, and a founder":     {founder, and(at("x@1", other), at("b@2", empty)), None, "other"},
		"a neighbour, and silence":       {joiner, at("x@1", other), None, "other"},
		"it had a server at the address": {joiner, at("x@1", Response{ClusterID: "other", Servers: servers("x@1 z@3")}), None, "other"},
		"it has this server as a member": {founder, at("a@1", Response{ClusterID: "own", Servers: servers("a@1 c@3")}), OnlyCluster, "own"},
		"another datacenter":             {Node{Datacenter: "prod"}, at("a@1", Response{ClusterID: "other", Datacenter: "staging", Chosen: true}), None, ""},
		"the datacenter in capitals":     {Node{Datacenter: "prod"}, at("a@1", Response{ClusterID: "own", Datacenter: "PROD"}), OnlyCluster, "own"},
		"another name":                   {Node{Cluster: "orders"}, at("a@1", Response{ClusterID: "other", Cluster: "users"}), None, ""},
		"another configured ID":          {Node{ClusterID: "own"}, at("a@1", other), None, ""},
	})
}

func TestClaimant(t *testing.T) {
	alone := func(self string) Node {
		return Node{Self: server(self), BootstrappedAt: server(self).Address, Datacenter: "prod"}
	}
	leader := func(members string) []Response {
		return at("b@2", Response{ClusterID: "first", Servers: servers(members)})
	}
	keyed, configured, moved := alone("@1"), alone("@1"), alone("a@1")
	keyed.Authenticated = true
	configured.Configured = addresses("3")
	moved.BootstrappedAt = server("@9").Address
	check(t, map[string]decision{
		"its name and address":         {alone("a@1"), leader("a@1 b@2"), Member, "first"},
		"only its name":                {alone("a@1"), leader("a@7 b@2"), None, ""},
		"only its address":             {alone("a@1"), leader("x@1 b@2"), None, ""},
		"a derived name":               {alone("@1"), leader("@1 b@2"), None, "first"},
		"a derived name, and its key":  {keyed, leader("@1 b@2"), Member, "first"},
		"a server of its retry_join":   {configured, leader("@1 b@2 c@3"), Member, "first"},
		"it has got the address later": {moved, leader("a@1 b@2"), None, "first"},
		"another datacenter":           {alone("a@1"), at("b@2", Response{ClusterID: "first", Datacenter: "staging", Servers: servers("a@1")}), None, ""},
	})
}

func TestHasOwnName(t *testing.T) {
	for _, tc := range []struct {
		name, address string
		want          bool
	}{
		{"consul-2", "10.0.0.2:8300", true},
		{"consul-2", "consul-2:8300", true},
		{"", "10.0.0.2:8300", false},
		{"10.0.0.2", "10.0.0.2:8300", false},
		{"ip-10-0-0-2.ec2.internal", "10.0.0.2:8300", false},
		{"node-FD00--2", "[fd00::2]:8300", false},
	} {
		if got := hasOwnName(contract.Server{Name: tc.name, Address: tc.address}); got != tc.want {
			t.Errorf("%q at %s: got %t", tc.name, tc.address, got)
		}
	}
}

func TestMoveIsReportedForADay(t *testing.T) {
	move := Move{From: "former", At: servedAt, Because: InPlace}
	if got := move.Problems(servedAt.Add(reportTime)); len(got) != 1 || !strings.Contains(got[0].What, "former") {
		t.Errorf("after a day: %v", got)
	}
	if got := slices.Concat(move.Problems(since.Add(reportTime)), Move{}.Problems(since)); len(got) > 0 {
		t.Errorf("later, and without a move: %v", got)
	}
}
