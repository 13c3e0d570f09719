// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clusterstatus

import (
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// verdict holds the attributes that show a health.Verdict.
type verdict struct {
	Health           types.String `tfsdk:"health"`
	FailureTolerance types.Int64  `tfsdk:"failure_tolerance"`
	Findings         []finding    `tfsdk:"findings"`
}

type finding struct {
	Kind      string `tfsdk:"kind"`
	Severity  string `tfsdk:"severity"`
	Node      string `tfsdk:"node"`
	Partition string `tfsdk:"partition"`
	Message   string `tfsdk:"message"`
	Remedy    string `tfsdk:"remedy"`
}

func verdictOf(v health.Verdict) verdict {
	out := verdict{Health: types.StringValue(string(v.Status)), FailureTolerance: types.Int64Value(int64(v.FailureTolerance)), Findings: []finding{}}
	for _, f := range v.Findings {
		out.Findings = append(out.Findings, finding{string(f.Kind), string(f.Severity), f.Node, f.Partition, f.Problem(), f.Remedy})
	}
	return out
}
