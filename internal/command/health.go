// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"fmt"
	"io"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// PrintHealth writes the status of a cluster, and a paragraph for each finding.
func PrintHealth(out io.Writer, v health.Verdict) error {
	var b strings.Builder
	fmt.Fprintf(&b, "\nhealth: %s, failure tolerance %d\n", v.Status, v.FailureTolerance)
	for _, f := range v.Findings {
		fmt.Fprintf(&b, "\n%s: %s\n", f.Severity, f)
	}
	_, err := io.WriteString(out, printable.Text(b.String()))
	return err
}
