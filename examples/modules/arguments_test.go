// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package modules

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
)

// argumentsMarker is a line in a module's holdfast_cluster.
const argumentsMarker = "  # make generate writes the following arguments.\n"

// passedThrough matches the generated lines after the marker.
var passedThrough = regexp.MustCompile(`^(  \w+ += var\.\w+\n)*`)

// withArguments returns a module's main.tf, in which the cluster gets each attribute from the variable of the same name.
// The exceptions are the attributes that the module sets by hand, and those for which its README has a reason.
func withArguments(t *testing.T, name string, attributes map[string]schema.Attribute) string {
	t.Helper()
	before, rest, found := strings.Cut(read(t, name, "main.tf"), argumentsMarker)
	if !found {
		t.Fatalf("%s/main.tf lacks the line %q", name, argumentsMarker)
	}
	old := passedThrough.FindString(rest)

	exceptions := reasons(t, name)
	for argument := range parse(t, name).cluster {
		if !strings.Contains(old, "  "+argument+" ") {
			exceptions = append(exceptions, argument)
		}
	}

	var arguments strings.Builder
	for _, attribute := range slices.Sorted(maps.Keys(attributes)) {
		canBeSet := attributes[attribute].IsOptional() || attributes[attribute].IsRequired()
		if canBeSet && !slices.Contains(exceptions, attribute) {
			fmt.Fprintf(&arguments, "%s = var.%[1]s\n", attribute)
		}
	}
	return before + argumentsMarker + arguments.String() + strings.TrimPrefix(rest, old)
}
