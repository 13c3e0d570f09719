// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package filter

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-bexpr"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
)

var entry = api.ServiceEntry{
	Node:    api.Node{Node: "a/b", Meta: map[string]string{`q"\`: `v"\n/x`}},
	Service: api.NodeService{Port: 80, Tags: []string{"v1"}, Meta: map[string]string{"version": "2"}},
	Checks:  []api.HealthCheck{{CheckID: "up", Status: "passing", ServiceTags: []string{"blue"}}, {CheckID: "disk", Status: "warning"}},
}

func apply[T any](ctx context.Context, text string, maxCost int, element T) (bool, error) {
	work := cpugate.Begin(ctx)
	defer work.Done()
	f, err := Parse(work, text)
	if err != nil {
		return false, err
	}
	m, err := NewMatcher[T](work, f, maxCost)
	if err != nil {
		return false, err
	}
	return m.Match(element)
}

func join(term, operator string, n int) string {
	return strings.Join(slices.Repeat([]string{term}, n), " "+operator+" ")
}

// TestFieldsOfLists: a field of a list is that of any element.
func TestFieldsOfLists(t *testing.T) {
	for text, want := range map[string]bool{
		`Checks.Status == warning`: true, `Checks.Status == critical`: false, `Checks.Status != passing`: true, `not Checks.Status == warning`: false,
		`Checks.Status == warning and Service.Port == 80`: true, `Checks.Status == critical or "v1" in Service.Tags`: true,
		`Checks.CheckID matches "^d" and Service.Tags is not empty`: true, `blue in Checks.ServiceTags`: true, `Checks.ServiceTags not contains red`: true,
		`Checks.Output is empty and Node.Node == "a/b"`: true, "Checks.Status == passing and Node.Meta[`q\"\\`] == `v\"\\n/x`": true,
		`Checks.Status == passing and (all Checks as c { c.Status != critical })`: true, `(any Checks as _, c { c.Status == critical or c.CheckID == up }) and Checks.Status == passing`: true,
		`Checks is empty`: false,
		join("Checks.Status == warning", "and", 50): true,
	} {
		if got, err := apply(t.Context(), text, 0, entry); err != nil || got != want {
			t.Errorf("%s: %t, %v", text, got, err)
		}
	}
}

// TestOperators applies every operator of Consul's filters, and requires that the others of go-bexpr are refused.
func TestOperators(t *testing.T) {
	for text, want := range map[string]bool{
		`Service.Port == 80`:           true,
		`Service.Port != 80`:           false,
		`v1 in Service.Tags`:           true,
		`v1 not in Service.Tags`:       false,
		`Service.Tags contains v1`:     true,
		`Service.Tags not contains v1`: false,
		`Service.Tags is empty`:        false,
		`Service.Tags is not empty`:    true,
		`Node.Node matches "^a"`:       true,
		`Node.Node not matches "^a"`:   false,
	} {
		if got, err := apply(t.Context(), text, 0, entry); err != nil || got != want {
			t.Errorf("%s: %t, %v", text, got, err)
		}
	}
	for _, text := range []string{`Service.Tags is nil`, `Service.Tags is not nil`} {
		if _, err := apply(t.Context(), text, 0, entry); err == nil || !strings.Contains(err.Error(), "is not supported") {
			t.Errorf("%s: %v, want a refusal", text, err)
		}
	}
}

func TestFieldsOfConsul(t *testing.T) {
	proxied := entry
	proxied.Service.TaggedAddresses = map[string]api.ServiceAddress{"wan": {Port: 81}}
	proxied.Service.Proxy = []byte(`{"DestinationServiceName": "db", "LocalServicePort": "?", "Upstreams": [{"DestinationName": "cache"}]}`)
	proxied.Service.Connect = []byte(`{"Native": true}`)
	for text, want := range map[string][2]bool{ // for entry and proxied
		`Service.TaggedAddresses.wan.Port == 81`:                          {false, true},
		`Service.TaggedAddresses.wan.Port != 81`:                          {true, false},
		`Service.Connect.Native == false`:                                 {true, false},
		`Service.Proxy.DestinationServiceName == db`:                      {false, true},
		`Service.Proxy.LocalServicePort == 0`:                             {true, true},
		`any Service.Proxy.Upstreams as u { u.DestinationName == cache }`: {false, true},
		`Service.PeerName != "" or Node.PeerName != ""`:                   {false, false},
		`Checks.PeerName is empty`:                                        {true, true},
	} {
		for i, element := range []api.ServiceEntry{entry, proxied} {
			if got, err := apply(t.Context(), text, 0, element); err != nil || got != want[i] {
				t.Errorf("%s, element %d: %t, %v", text, i, got, err)
			}
		}
	}
	if got, err := apply(t.Context(), `ServiceConnect.Native == false and ServiceProxy.Mode == "" and PeerName == ""`, 0, api.CatalogService{}); err != nil || !got {
		t.Errorf("a service of the catalog: %t, %v", got, err)
	}
	for _, text := range []string{`Service.TaggedAddresses.wan.Prot == 81`, `Service.Proxy.Missing == x`, `Node.Proxy.Mode == x`} {
		if _, err := apply(t.Context(), text, 0, entry); err == nil {
			t.Errorf("%s was accepted", text)
		}
	}
}

// beyondLibraryRE matches the selectors that go-bexpr refuses for the types of package api.
var beyondLibraryRE = regexp.MustCompile(`TaggedAddresses|Proxy|Connect|PeerName`)

// FuzzMatch compares the results with those of go-bexpr's own evaluation.
func FuzzMatch(f *testing.F) {
	for _, text := range []string{
		`Port == 80`, `Port != "80"`, `Port is empty`, `Port == x`, `Missing == 1`, `"v1" in Tags`, `v2 not in Tags`, `Tags.0 == v1`, `Tags.5 == v1`,
		`Meta.version == "2"`, `Meta.none != x`, `Meta.none matches "."`, `version in Meta`, `"/Meta/version" == 2`, `Meta["version"] matches "^\\d$"`, `Address == ""`,
		`any Tags as t { t == v1 }`, `all Tags as i, t { i == 0 and t != x }`, `any Meta as k { k == version }`, `all Meta as _, v { v == 3 }`,
		`any Meta.none as k { k == x }`, `all Meta.none as k { k == x }`, `any Port as p { p == 1 }`, `any Tags as t { any Meta as t { t == version } }`,
		`not (Port == 1 or Port == 80) or not not Tags is not empty`, `(Port == 1`, "Address == `(\"`", `"" == 1`,
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		parsed, err := Parse(cpugate.Begin(t.Context()), text)
		if err != nil || beyondLibraryRE.MatchString(text) {
			return
		}
		m, _ := NewMatcher[api.NodeService](cpugate.Begin(t.Context()), parsed, 0)
		got, err := m.Match(entry.Service)
		if errors.Is(err, ErrTooCostly) {
			return
		}
		want, valid := reference(text)
		if valid != (err == nil) || valid && got != want {
			t.Errorf("%s: got %t, %v; want %t, valid %t", text, got, err, want, valid)
		}
	})
}

func reference(text string) (matches, valid bool) {
	defer func() { _ = recover() }() // an expression that causes a panic is not valid
	e, err := bexpr.CreateEvaluator(text)
	if err == nil {
		matches, err = e.Evaluate(entry.Service)
	}
	return matches, err == nil
}

var crowded = api.NodeService{Tags: slices.Repeat([]string{"tag"}, 50), Address: strings.Repeat("a", 60_000)}

func nestedAny(depth int) string {
	return strings.Repeat("any Tags as t { ", depth) + "t == x" + strings.Repeat(" }", depth)
}

var limitCases = []struct{ name, text, want string }{
	{"many terms", join(`ID == "web-0001"`, "or", 500), ""},
	{"parentheses", `(((Port == 1 or Port == 2) and ID == a) or Port == 3) and Tags is empty`, ""},
	{"quoted parentheses", `ID == "` + strings.Repeat("( or ", 2000) + `"`, ""},
	{"two quantifiers", nestedAny(2), ""},
	{"length", `ID == ` + strings.Repeat("a", maxBytes), "the fixed limit is 32768"},
	{"depth", strings.Repeat("(", 30_000), "remove parentheses"},
	{"depth of quantifiers", nestedAny(9), "more than 8 levels"},
	{"negations", strings.Repeat("not ", 5000) + "Port == 1", "more than 1500 logical operators"},
	{"backtracking", "(((" + join("Port == 1", "or", 200) + ")))", "each level of parentheses"},
	{"repetition", `ID matches "(` + strings.Repeat("a", 3000) + `){1000}"`, "more than 10000 steps"},
	{"sum of regular expressions", join(`ID matches "(abc){1000}"`, "or", 8), "more than 10000 steps"},
	{"eight quantifiers", nestedAny(8), "more than 2000 steps per element"},
	{"long match", `Address matches "(a?){1000}b"`, "more than 2000 steps per element"},
}

func TestLimits(t *testing.T) {
	for _, tc := range limitCases {
		if _, err := apply(t.Context(), tc.text, 0, crowded); (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: %.200v, want %q", tc.name, err, tc.want)
		}
	}
	if _, err := apply(t.Context(), nestedAny(2), 10, crowded); !errors.Is(err, ErrTooCostly) {
		t.Errorf("with a lower limit: %v", err)
	}
}

func TestOnlyCostlyFiltersNeedATurn(t *testing.T) {
	long := api.NodeService{ID: strings.Repeat("a", 1000)}
	for text, want := range map[string]error{
		`Port == 80`:                  nil,
		join(`Port == 80`, "or", 200): context.DeadlineExceeded, // to parse
		`ID matches "a{400}b"`:        context.DeadlineExceeded, // to evaluate
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(cpugate.New(0, nil).For(t.Context(), budget.Client{}), time.Second)
			defer cancel()
			if _, err := apply(ctx, text, 0, long); !errors.Is(err, want) {
				t.Errorf("%.30s: got %v, want %v", text, err, want)
			}
		})
	}
}

func TestOversizedRegularExpressionsAreRefusedBeforeParsing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(cpugate.New(0, nil).For(t.Context(), budget.Client{}), time.Second)
		defer cancel()
		if _, err := Parse(cpugate.Begin(ctx), join(`ID matches "a{1000}"`, "or", 200)); err == nil || ctx.Err() != nil {
			t.Errorf("got %v", err)
		}
	})
}

func BenchmarkLimits(b *testing.B) {
	for _, tc := range limitCases {
		b.Run(tc.name, func(b *testing.B) {
			for b.Loop() {
				_, _ = apply(b.Context(), tc.text, 0, crowded)
			}
		})
	}
}

// expiring is canceled after a number of calls of Err.
type expiring struct {
	context.Context
	calls int
}

func (c *expiring) Err() error {
	if c.calls--; c.calls < 0 {
		return context.Canceled
	}
	return nil
}

func TestEvaluationEndsWithTheRequest(t *testing.T) {
	ctx := &expiring{t.Context(), 100}
	if _, err := apply(ctx, nestedAny(8), 0, crowded); !errors.Is(err, context.Canceled) || ctx.calls != -1 {
		t.Errorf("%v, after %d more steps", err, -1-ctx.calls)
	}
}
