// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package publisher

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// The test fails if only authorize calls mayHold.
func TestDeniedTokenCreatesNoDefinitions(t *testing.T) {
	p := newPublisher()
	r := viewproto.Request{Op: viewproto.Subscribe, ID: 1, Topic: viewproto.Topic{Kind: viewproto.Queries}}
	u := &viewproto.Update{}
	if err := newSession(p, nil).apply(t.Context(), &r, u); err != nil || !slices.Equal(u.Ended, []uint64{1}) || len(p.mu.topics) != 0 {
		t.Fatalf("%+v, %v, with %d topics", u, err, len(p.mu.topics))
	}
}

// The test fails if definitionsOf ignores the limit, because each decoded tag is an allocation.
func TestTooManyDefinitionsAreNotDecoded(t *testing.T) {
	tags := make([]string, 5000)
	for i := range tags {
		tags[i] = fmt.Sprintf(`"tag%d"`, i)
	}
	text := fmt.Appendf(nil, `{"Service": {"Service": "web", "Tags": [%s]}}`, strings.Join(tags, ","))
	p := newPublisher()
	for i := range maxDefinitionBytes/len(text) + 1 {
		name := fmt.Sprintf("40e4a748-2192-161a-0510-%012d", i)
		writeACL(t, p, kv.Queries.Set(&kv.Object{Name: name, Alias: fmt.Sprint("q", i), JSON: text}))
	}
	allocations := testing.AllocsPerRun(1, func() {
		queries := &topic{name: viewproto.Topic{Kind: viewproto.Queries}}
		if v := queries.at(p.catalog()); v.all != nil {
			t.Errorf("the topic has %d bytes", v.all.Bytes)
		}
	})
	if int(allocations) >= len(tags) {
		t.Errorf("the refusal takes %v allocations", allocations)
	}
}
