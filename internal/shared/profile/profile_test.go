// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package profile

import (
	"strings"
	"testing"
)

func TestSelect(t *testing.T) {
	for _, tc := range []struct {
		line, rest string
		want       Profile
		refused    bool
	}{
		{line: "holdfast"},
		{line: "consul-old agent", rest: "agent"},
		{line: "consul agent", rest: "agent", want: Consul},
		{line: "holdfast -profile=consul agent", rest: "agent", want: Consul},
		{line: "consul --profile=holdfast kv", rest: "kv"},
		{line: "holdfast kv put k -profile=consul", rest: "kv put k -profile=consul"},
		{line: "consul -profile=strict agent", refused: true},
		{line: "holdfast -profile consul", refused: true},
	} {
		words := strings.Fields(tc.line)
		got, rest, err := Select(words[0], words[1:])
		if got != tc.want || strings.Join(rest, " ") != tc.rest || (err != nil) != tc.refused {
			t.Errorf("%s: profile %d, arguments %q, error %v", tc.line, got, rest, err)
		}
	}
}

func TestEveryTraitHasARow(t *testing.T) {
	for trait, row := range Table {
		if row.Subject == "" || row.Holdfast == "" || row.Consul == "" {
			t.Errorf("trait %d has the row %q", trait, row)
		}
	}
}
