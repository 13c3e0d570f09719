// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package problem

import "strings"

// Detail returns the cause and the remedy of p as paragraphs. Terraform shows them below the title.
func Detail(p Error) string {
	why := strings.TrimSpace(p.Problem().Why)
	if why != "" && !strings.HasSuffix(why, ".") && !strings.Contains(why, "\n") {
		why += "."
	}
	return strings.TrimSpace(why + "\n\n" + p.Next)
}

// Text formats p for a terminal, after a severity such as "Error" or "Warning". The cause and the remedy are
// indented below the title. Without a title, the cause takes its place.
func Text(severity string, p Error) string {
	if p.What == "" {
		return strings.TrimSpace(severity+": "+p.Problem().Why+"\n"+p.Next) + "\n"
	}
	var b strings.Builder
	b.WriteString(severity + ": " + p.What + "\n")
	for line := range strings.SplitSeq(Detail(p), "\n") {
		if line != "" {
			b.WriteString("  " + line + "\n")
		}
	}
	return b.String()
}
