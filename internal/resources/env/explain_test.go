// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package env_test

import (
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

func TestExplainUnreachable(t *testing.T) {
	for impact, want := range map[platform.Impact]string{platform.Creates: "was deleted", platform.Starts: "is not running", "": "not evidence of drift"} {
		v := health.Verdict{Findings: []health.Finding{{Kind: health.Unreachable, Node: "a"}}}
		got := env.ExplainUnreachable(v, platform.Pending{"a": {{Impact: impact}}}).Findings[0].Remedy
		if !strings.Contains(got, want) || (impact != "" && strings.Contains(got, "not evidence")) {
			t.Errorf("%q: the remedy is %q, want %q", impact, got, want)
		}
	}
}
