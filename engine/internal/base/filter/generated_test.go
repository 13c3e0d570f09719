// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package filter

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/hashicorp/go-bexpr"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
)

type label string

// specimen has a field of every kind.
type specimen struct {
	Text    string
	Label   label
	Flag    bool
	Count   int
	Index   uint64
	Ratio   float64
	Tags    []string
	Ports   []int
	Raw     json.RawMessage
	Meta    map[string]string
	Lists   map[string][]string
	Weights api.Weights
	Pointer *api.Weights
	Note    *string
	Any     any
	Renamed string `bexpr:"alias"`
	Hidden  string `bexpr:"-"`
}

var specimens = []specimen{
	{},
	{
		Text: "a/b", Label: "a", Flag: true, Count: -1, Index: 16, Ratio: 1.5, Tags: []string{"a", "", "1"}, Ports: []int{1, 16}, Raw: []byte("1"),
		Meta: map[string]string{"a": "1"}, Lists: map[string][]string{"a": {"a"}}, Weights: api.Weights{Passing: 1},
		Pointer: &api.Weights{Passing: 16}, Note: new("a"), Any: "a", Renamed: "a", Hidden: "a",
	},
	{Text: "1", Count: 1, Tags: []string{"true"}, Meta: map[string]string{"b": ""}, Any: 1},
	{Text: "a", Index: 1, Any: json.Number("16")},
	{Any: []any{"a", 1}},
}

// generate returns an expression about a specimen. variables are those in scope.
func generate(r *rand.Rand, depth int, variables ...string) string {
	pick := func(all ...string) string { return all[r.IntN(len(all))] }
	selector := pick(
		"Text", "Label", "Flag", "Count", "Index", "Ratio", "Tags", "Tags.0", "Tags.2", `Tags["0x1"]`, `Tags["-1"]`, "Tags.a", "Ports", "Raw",
		"Meta", "Meta.a", `"/Meta/b"`, "Lists", "Lists.a", "Weights", "Weights.Passing", "Weights.Other", "Pointer", "Pointer.Passing", "Note",
		"Any", "alias", "Renamed", "Hidden", "Text.a", "Other",
	)
	if len(variables) > 0 && r.IntN(2) == 0 {
		selector = pick(variables...)
	}
	literal := pick("a", "1", "-1", "1.5", `"0x10"`, "true", `""`, `"a/b"`, `"^a"`, "`\"`")
	switch choice := r.IntN(4 + 4*min(depth, 1)); choice {
	case 0:
		return selector + pick(" is empty", " is not empty")
	case 1:
		return literal + pick(" in ", " not in ") + selector
	case 2, 3:
		return selector + pick(" == ", " != ", " contains ", " not contains ", " matches ", " not matches ") + literal
	case 4:
		return "not " + generate(r, 0, variables...)
	case 5, 6:
		return generate(r, 0, variables...) + pick(" and ", " or ") + generate(r, depth-1, variables...)
	}
	i, v := fmt.Sprint("i", depth), fmt.Sprint("v", depth)
	names := pick(v, i+", "+v, "_, "+v, i+", _")
	inner := generate(r, depth-1, append(variables, i, v)...)
	return fmt.Sprintf("(%s %s as %s { %s })", pick("any", "all"), pick("Tags", "Ports", "Meta", "Lists", "Lists.a", selector), names, inner)
}

func askBexpr(e *bexpr.Evaluator, element specimen) (ok bool, err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("panic: %v", v)
		}
	}()
	return e.Evaluate(element)
}

// TestAgreesWithLibrary applies one Matcher to all specimens, so it also fails if a term remembers too much of an earlier element.
func TestAgreesWithLibrary(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	outcomes := map[string]int{}
	for range 1500 {
		text := generate(r, 2)
		library, err := bexpr.CreateEvaluator(text)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		work := cpugate.Begin(t.Context())
		f, err := Parse(work, text)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		m, _ := NewMatcher[specimen](work, f, 0) // its error is that of the first specimen
		for i, element := range specimens {
			got, err := m.Match(element)
			want, wantErr := askBexpr(library, element)
			switch {
			case (err == nil) != (wantErr == nil), err == nil && got != want:
				t.Fatalf("%s, specimen %d: got %t, %v; want %t, %v", text, i, got, err, want, wantErr)
			case err == nil:
				outcomes[fmt.Sprint(got)]++
			case strings.HasPrefix(wantErr.Error(), "error finding") && !strings.Contains(text, "{") && err.Error() != wantErr.Error():
				t.Fatalf("%s, specimen %d: got %v, want %v", text, i, err, wantErr)
			default:
				outcomes["error"]++
			}
		}
	}
	if min(outcomes["true"], outcomes["false"], outcomes["error"]) < 500 {
		t.Errorf("the expressions are one-sided: %v", outcomes)
	}
}

// TestElementsCostNoAllocations fails if a term looks up its names or converts its literal for each element, or visits the
// other entries of a map.
func TestElementsCostNoAllocations(t *testing.T) {
	element := entry
	element.Service.Meta = map[string]string{}
	for i := range 1000 {
		element.Service.Meta[fmt.Sprint("key", i)] = "value"
	}
	for text, limit := range map[string]float64{
		`Node.Node == x or Service.Port != 80 or Service.EnableTagOverride == true or Service.ModifyIndex == 7`: 0,
		`x in Service.Tags or Node.Node contains x or x in Service.Meta or Service.Tags is empty`:               0,
		`Checks.Status == critical or red in Checks.ServiceTags or Service.Meta.none == x`:                      0,
		`Service.Meta.key7 == x`: 1, // package reflect copies the entry
		`Node.Node matches "^x"`: 1, // the race detector empties the pool of package regexp
	} {
		work := cpugate.Begin(t.Context())
		f, err := Parse(work, text)
		if err != nil {
			t.Fatal(err)
		}
		m, err := NewMatcher[api.ServiceEntry](work, f, 0)
		if err != nil {
			t.Fatal(err)
		}
		allocations := testing.AllocsPerRun(100, func() {
			if ok, err := m.Match(element); ok || err != nil {
				t.Fatalf("%s: %t, %v", text, ok, err)
			}
		})
		if allocations > limit {
			t.Errorf("%s: %v allocations for an element", text, allocations)
		}
	}
}
