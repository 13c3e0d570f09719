// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package consul

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"
)

var (
	seeds = flag.Int("seeds", 6, "number of sequences of TestDifferential")
	steps = flag.Int("steps", 2000, "number of requests in each")
)

// Both servers have the same node ID.
const (
	nodeID       = "5d3b8f0a-1c27-4e69-b4d2-7a90e6c1f835"
	nodeIDConfig = `node_id = "` + nodeID + `"` + "\n"
)

// TestDifferential sends the same random requests to Consul and Holdfast. Even seeds run with default-deny ACLs and
// random policies. Each difference must be one of knownDifferences.
func TestDifferential(t *testing.T) {
	t.Parallel()
	old := isOldConsul(t)
	reported := map[string]bool{}
	for seed := 1; seed <= *seeds; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			g := generator{rand.New(rand.NewPCG(uint64(seed), 0))}
			config, tokens := nodeIDConfig, []string{""}
			if seed%2 == 0 {
				config += agentACLConfig
			}
			pair := [2]*side{{server: startConsul(t, config), ids: map[string]string{}}, {server: startHoldfast(t, config), ids: map[string]string{}}}
			if seed%2 == 0 {
				tokens = createTokens(t, g, pair)
			}
			for step := range *steps {
				r := g.next()
				if r.token = g.of(tokens...); strings.Contains(r.body, `"get"`) || old && (strings.Contains(r.body, "check-not-exists") || changedRE.MatchString(r.String())) {
					r.token = tokens[0] // the servers check permissions differently, so their responses or keys would diverge
				}
				consul, holdfast := pair[0].send(t, r, tokens[0], step), pair[1].send(t, r, tokens[0], step)
				for _, d := range compare(r, consul, holdfast) {
					route := r.method + strings.Join(strings.SplitN(r.path+"////", "/", 5)[1:3], "/")
					if kind := route + d.at; !isKnown(d, old) && !reported[kind] {
						reported[kind] = true
						t.Errorf("step %d: %v", step, d)
					}
				}
				// The states differ from here on, unless the request removed something that did not exist.
				if r.method != http.MethodGet && r.method != "DNS" && (consul.status == http.StatusOK) != (holdfast.status == http.StatusOK) && !strings.Contains(r.path, "/deregister") {
					t.Fatalf("step %d: only one server accepted %v: %d %s, %d %s", step, r, consul.status, consul.body, holdfast.status, holdfast.body)
				}
			}
		})
	}
}

// createTokens creates tokens with random policies on both sides, and gives one policy to DNS. The management token is first.
func createTokens(t *testing.T, g generator, pair [2]*side) []string {
	t.Helper()
	tokens := []string{rootToken, rootToken, ""}
	for i := range 3 {
		secret, rules := fmt.Sprintf("00000000-1111-4000-8000-00000000000%d", i), g.policy()
		for _, s := range pair {
			s.must(t, http.MethodPut, "/v1/acl/policy", rootToken, fmt.Sprintf(`{"Name": "p%d", "Rules": %s}`, i, rules))
			s.must(t, http.MethodPut, "/v1/acl/token", rootToken, fmt.Sprintf(`{"SecretID": %q, "Policies": [{"Name": "p%d"}]}`, secret, i))
		}
		tokens = append(tokens, secret)
	}
	for _, s := range pair {
		s.must(t, http.MethodPut, "/v1/acl/token/00000000-0000-0000-0000-000000000002", rootToken, `{"Policies": [{"Name": "p0"}]}`)
	}
	return tokens
}

// A side is one of the two servers, with the IDs that it has generated.
type side struct {
	*server

	ids     map[string]string // by variable
	aliases []string          // each ID, followed by a name that is the same on both sides
}

var variableRE = regexp.MustCompile(`<[^>]+>`)

// send returns the response to a request, in which generated IDs are replaced by the step that created them.
func (s *side) send(t *testing.T, r request, management string, step int) response {
	t.Helper()
	if r.method == "DNS" {
		return s.resolve(t, r)
	}
	expand := func(variable string) string {
		if key, ok := strings.CutPrefix(strings.Trim(variable, "<>"), "index:"); ok {
			var entries []struct{ ModifyIndex uint64 }
			if found, _ := s.try(http.MethodGet, "/v1/kv/"+escape(key), management, ""); json.Unmarshal([]byte(found.body), &entries) != nil {
				return "0" // the key does not exist
			}
			return fmt.Sprint(entries[0].ModifyIndex)
		}
		if id, ok := s.ids[variable]; ok {
			return id
		}
		return "00000000-2222-4000-8000-000000000000"
	}
	got, err := s.try(r.method, variableRE.ReplaceAllStringFunc(r.path, expand), r.token, variableRE.ReplaceAllStringFunc(r.body, expand))
	if err != nil {
		t.Fatalf("%v: %v", r, err)
	}
	var created struct{ ID string }
	if r.binds != "" && json.Unmarshal([]byte(got.body), &created) == nil {
		s.ids[r.binds], s.aliases = created.ID, append(s.aliases, created.ID, fmt.Sprint("id-of-step-", step))
	}
	got.body = strings.NewReplacer(s.aliases...).Replace(got.body)
	return got
}

// resolve returns a DNS response as JSON. It uses TCP, where neither server omits instances.
func (s *side) resolve(t *testing.T, r request) response {
	t.Helper()
	m, _, err := (&dns.Client{Net: "tcp", Timeout: patience}).Exchange(new(dns.Msg).SetQuestion(r.path, dns.StringToType[r.body]), s.dns)
	if err != nil {
		t.Fatalf("%v: %v", r, err)
	}
	section := func(records []dns.RR) string {
		var all []string
		for _, rr := range records {
			if text := strings.Join(strings.Fields(rr.String()), " "); !strings.Contains(text, "consul-version=") { // see knownDifferences
				all = append(all, text)
			}
		}
		slices.Sort(all)
		return strings.Join(slices.Compact(all), "; ")
	}
	return response{status: http.StatusOK, body: encode(map[string]any{
		"Rcode": dns.RcodeToString[m.Rcode], "Authoritative": m.Authoritative, "Answer": section(m.Answer), "Additional": section(m.Extra),
	})}
}
