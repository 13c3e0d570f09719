// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package consul

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

var (
	decisionSeed   = flag.Uint64("decision-seed", 1, "seed of TestDecisions")
	decisionTokens = flag.Int("decision-tokens", 30, "number of random tokens for each configuration of TestDecisions")
)

const requestsPerToken = 60

// TestDecisions sends random requests with random rules to Consul and Holdfast. Holdfast must never allow or show more,
// and less only as stricterDecisions lists.
func TestDecisions(t *testing.T) {
	t.Parallel()
	old := isOldConsul(t)
	for i, policy := range []string{"deny", "deny", "allow", "allow"} {
		t.Run(fmt.Sprintf("default %s, key list policy %t", policy, i%2 == 1), func(t *testing.T) {
			g := generator{rand.New(rand.NewPCG(*decisionSeed, uint64(i)))}
			config := fmt.Sprintf("acl {\nenabled = true\ndefault_policy = %q\nenable_key_list_policy = %t\ntokens { master = %q, agent = %[3]q }\n}\n", policy, i%2 == 1, rootToken)
			pair := [2]*side{{server: startConsul(t, config), ids: map[string]string{}}, {server: startHoldfast(t, config), ids: map[string]string{}}}
			for _, s := range pair {
				s.prepare(t, slices.Concat(keyFixture(), catalogFixture(), localFixture(), objectFixture()))
			}
			count, reported := map[string]int{}, map[string]bool{}
			for n := range *decisionTokens {
				grant := g.grant()
				for _, s := range pair {
					s.prepare(t, grant.requests(n))
				}
				for range requestsPerToken {
					a := g.attempt()
					a.token = secretOf(n)
					consul, holdfast := pair[0].decide(t, a), pair[1].decide(t, a)
					kind := classify(a, grant, consul, holdfast, old)
					if count[kind]++; kind == unlisted && !reported[a.kind()] {
						reported[a.kind()] = true
						t.Errorf("%v\n\twith %v\n\tConsul:   %v\n\tHoldfast: %v", a.request, grant, consul, holdfast)
					}
				}
			}
			t.Log(count)
			if count[bothAllow] == 0 || count[bothRefuse] == 0 {
				t.Error("the requests were all allowed or all refused")
			}
		})
	}
}

var consulVersion = sync.OnceValues(func() ([]byte, error) { return command("consul", "version").Output() })

// isOldConsul reports whether the Consul on PATH is older than 1.21.
func isOldConsul(t *testing.T) bool {
	t.Helper()
	program(t, "consul")
	var major, minor int
	out, err := consulVersion()
	if err == nil {
		_, err = fmt.Sscanf(string(out), "Consul v%d.%d", &major, &minor)
	}
	if err != nil {
		t.Fatalf("consul version: %v: %s", err, out)
	}
	return major == 1 && minor < 21
}

// A decision is whether a request succeeded, and which entries its response shows.
type decision struct {
	allowed bool
	shown   []string
	got     response
}

func (d decision) String() string {
	return fmt.Sprintf("allowed %t, shows %v: %d %.200s", d.allowed, d.shown, d.got.status, d.got.body)
}

// within reports whether d grants nothing that other does not.
func (d decision) within(other decision) bool {
	return (!d.allowed || other.allowed) && !slices.ContainsFunc(d.shown, func(mark string) bool { return !slices.Contains(other.shown, mark) })
}

// Every entry of the fixture contains a mark, by which it is recognized in a response. Local services reach the catalog with
// a delay, so their marks count only in responses of the agent API.
var (
	markRE      = regexp.MustCompile(`mark-[a-z0-9]+|192\.0\.2\.\d+`)
	keyMarkRE   = regexp.MustCompile(`"[aAb](/[a-z]*)*"`)
	localMarkRE = regexp.MustCompile(`own-[a-z0-9]+|"Name":"n1"`)
)

// decide sends a request, and reverts what it may have changed.
func (s *side) decide(t *testing.T, a attempt) decision {
	t.Helper()
	d := decision{got: s.send(t, a.request, rootToken, 0)}
	if d.got.status == http.StatusInternalServerError && strings.Contains(d.got.body, "unsupported value: NaN") {
		d.allowed = true // after authorizing the request, Consul sometimes fails to encode its metrics
		return d
	}
	// A read that finds nothing is allowed too. It may have the status 404 or an empty list.
	if d.allowed = d.got.status == http.StatusOK || a.method == http.MethodGet && d.got.status == http.StatusNotFound; d.got.status != http.StatusOK {
		return d
	}
	marks := markRE
	if strings.HasPrefix(a.path, "/v1/agent/") {
		marks = localMarkRE
	} else if strings.HasPrefix(a.path, "/v1/kv/") || strings.Contains(a.body, `"KV"`) {
		marks = keyMarkRE
	}
	if a.undo == nil && !strings.HasPrefix(a.path, "/v1/snapshot") {
		d.shown = slices.Compact(slices.Sorted(slices.Values(marks.FindAllString(d.got.body, -1))))
	}
	s.prepare(t, a.undo)
	return d
}

// prepare sends requests with the management token.
func (s *side) prepare(t *testing.T, requests []request) {
	t.Helper()
	for _, r := range requests {
		r.token = rootToken
		got := s.send(t, r, rootToken, 0)
		if s.aliases = nil; got.status != http.StatusOK { // IDs are not compared
			t.Fatalf("%v: %d %s", r, got.status, got.body)
		}
	}
}

// The results of classify, besides the entries of stricterDecisions.
const (
	bothAllow  = "both allow"
	bothRefuse = "both refuse"
	olderRules = "changed in Consul before 1.21"
	unlisted   = "unlisted"
)

// A stricterDecision describes requests that Holdfast may refuse, or answer with fewer entries, although Consul allows them.
type stricterDecision struct {
	what    string // a summary of its entry in the reference
	applies func(a attempt, g grant, holdfast decision) bool
}

func matching(request, response string) func(attempt, grant, decision) bool {
	sent, got := regexp.MustCompile(request), regexp.MustCompile(response)
	return func(a attempt, _ grant, holdfast decision) bool {
		return sent.MatchString(a.String()) && got.MatchString(holdfast.got.body)
	}
}

var stricterDecisions = []stricterDecision{
	{"a denied `get` fails instead of being omitted", matching(`^PUT /v1/txn .*"Verb": "get"`, "Permission denied")},
	// The check up-web belongs to the service web. The services with the IDs web and Bill are named after their IDs.
	{"`write` on the owner of the entry that it replaces or deletes", func(a attempt, g grant, holdfast decision) bool {
		return matching(`"CheckID": "up-web"\}\}`, `service:write' on \\?"web`)(a, g, holdfast) ||
			matching(`^PUT /v1/txn .*"ID": "web"`, `service:write' on \\"web`)(a, g, holdfast) ||
			matching(`^PUT /v1/txn .*"ID": "Bill"`, `service:write' on \\"Bill`)(a, g, holdfast) ||
			// The nodes are stored as Db1 and x1, and the catalog ignores case.
			matching(`^PUT /v1/txn .*"Node": "db1"`, `node:write' on \\"Db1`)(a, g, holdfast) ||
			matching(`^PUT /v1/txn .*"Node": "X1"`, `node:write' on \\"x1`)(a, g, holdfast)
	}},
	{"shows the checks of the node only with `read` on the node", matching(`^GET /v1/agent/health/service/`, "own-check")},
	{"also restricts the other spellings of its name", func(a attempt, g grant, _ decision) bool {
		return slices.ContainsFunc(g.rules(), func(r rule) bool { return slices.Contains(a.about, r.resource) && r.restrictsOtherSpelling() })
	}},
}

func classify(a attempt, g grant, consul, holdfast decision, old bool) string {
	if a.method == http.MethodGet && len(consul.shown)+len(holdfast.shown) == 0 && holdfast.got.status == http.StatusNotFound && a.hides {
		holdfast.allowed = consul.allowed // 404 stands for 403
	}
	switch {
	case holdfast.within(consul) && consul.within(holdfast) && consul.allowed:
		return bothAllow
	case holdfast.within(consul) && consul.within(holdfast):
		return bothRefuse
	case old && changedRE.MatchString(a.String()):
		return olderRules
	case holdfast.within(consul):
		for _, known := range stricterDecisions {
			if known.applies(a, g, holdfast) {
				return known.what
			}
		}
	}
	return unlisted
}

// changedRE matches the requests that Consul 1.7.3 decides differently from 1.21.
var changedRE = regexp.MustCompile(`^GET /v1/catalog/services|^PUT /v1/catalog/register \{"Node": "(X1|db1)"`)
