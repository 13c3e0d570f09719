// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package alerts

import (
	"fmt"
	"slices"
	"strings"
)

const rulesHeader = `# Alerts for holdfast clusters. Severities: critical pages an operator, warning can
# wait for working hours. RUNBOOK.md has a section for each alert.
#
# "make generate" writes this file from internal/alerts, and "make test-long SUITE=monitoring" tests it.
groups:
`

const runbookURL = "https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#"

// Rules returns the content of rules.yml.
func Rules() string {
	return rulesHeader + strings.Join([]string{
		group("findings", "The problems that holdfast status reports. Each description has the status's own remedy.", slices.Concat([]Alert{remainder}, named)),
		group("absences", "What a node cannot report.", absences),
		group("trends", "Rates over several minutes, which do not affect the status. Samples are in milliseconds.", trends),
		group("applications", "The health of registered services, which is not that of the cluster.", applications),
	}, "\n")
}

func group(name, comment string, alerts []Alert) string {
	var rules []string
	for _, a := range alerts {
		rules = append(rules, a.rule())
	}
	return fmt.Sprintf("  # %s\n  - name: holdfast-%s\n    rules:\n%s", comment, name, strings.Join(rules, "\n"))
}

func (a Alert) rule() string {
	lines := []string{"- alert: " + a.Name, "  expr: |-", indent(4, a.expression())}
	if a.For != "" {
		lines = append(lines, "  for: "+a.For)
	}
	if a.Severity != "" {
		lines = append(lines, fmt.Sprintf("  labels: {severity: %s}", a.Severity))
	}
	source := "{{ $labels.cluster }}/{{ $labels.node }}"
	if a.Cluster {
		source = "{{ $labels.cluster }}"
	}
	lines = append(lines, "  annotations:",
		fmt.Sprintf("    summary: %q", source+": "+a.Summary),
		"    description: >-", indent(6, a.description()),
		"    runbook_url: "+runbookURL+strings.ToLower(a.Name))
	return indent(6, strings.Join(lines, "\n")) + "\n"
}

func indent(width int, text string) string {
	space := strings.Repeat(" ", width)
	return space + strings.ReplaceAll(text, "\n", "\n"+space)
}

const (
	counts = "health_findings"
	texts  = "health_finding_info"
	job    = "job='holdfast'"
)

func (a Alert) expression() string {
	switch {
	case a.Expr != "":
		return a.Expr
	case a.Name == remainder.Name:
		return remainderExpression()
	}
	grouping := "without (kind, severity, variant, about)"
	switch {
	case a.ByServer:
		grouping = "by (cluster, about)"
	case a.Cluster:
		grouping = "by (cluster)"
	}
	expr := fmt.Sprintf("max %s (%s) > 0", grouping, strings.Join(a.selectors(counts, job), "\n  or "))
	if a.Unless != "" {
		expr += "\nunless " + a.Unless
	}
	if a.Or != "" {
		expr += "\nor " + a.Or
	}
	return expr
}

func remainderExpression() string {
	var taken []string
	for _, a := range named {
		taken = append(taken, a.selectors(counts, job)...)
	}
	return fmt.Sprintf("max without (variant) (%s{%s,severity!='notice'} > 0\n  unless %s)", counts, job, strings.Join(taken, "\n  unless "))
}

// selectors returns the series of a metric that have the alert's findings and these other labels.
func (a Alert) selectors(metric, labels string) (all []string) {
	if !a.Cluster {
		labels += ",about=''"
	}
	var whole []string
	for _, m := range a.Findings {
		if m.narrowing() == "" {
			whole = append(whole, string(m.Kind))
		} else {
			all = append(all, fmt.Sprintf("%s{%s,kind='%s'%s}", metric, labels, m.Kind, m.narrowing()))
		}
	}
	if len(whole) > 0 {
		all = slices.Insert(all, 0, fmt.Sprintf("%s{%s,%s}", metric, labels, oneOf("kind", whole)))
	}
	return all
}

// narrowing returns the matchers besides that of the kind, each after a comma.
func (m Match) narrowing() (matchers string) {
	if m.Severity != "" {
		matchers += fmt.Sprintf(",severity='%s'", m.Severity)
	}
	if m.Variants != nil {
		matchers += "," + oneOf("variant", m.Variants)
	}
	return matchers
}

func oneOf[S ~string](label string, values []S) string {
	if len(values) == 1 {
		return fmt.Sprintf("%s='%s'", label, values[0])
	}
	var names []string
	for _, v := range values {
		names = append(names, string(v))
	}
	return fmt.Sprintf("%s=~'%s'", label, strings.Join(names, "|"))
}

// description returns a template. For findings, it queries their texts when the alert fires, so that a text that changes does
// not start a new alert. Without any, as when Or fires it, it has the runbook's advice.
func (a Alert) description() string {
	if a.Expr != "" {
		return wrap(a.Meaning + " " + a.advice())
	}
	labels, values := job+",cluster=%[1]q", "$labels.cluster"
	if !a.Cluster {
		labels, values = labels+",node=%[2]q", values+" $labels.node"
	}
	selectors := a.selectors(texts, labels)
	if a.Name == remainder.Name {
		selectors = []string{texts + "{" + labels + ",kind=%[3]q,severity=%[4]q}"}
		values += " $labels.kind $labels.severity"
	}
	return fmt.Sprintf("%s\n{{- range printf \"count by (summary, remedy) (%s)\" %s | query }}\n%s\n{{- else }}\n%s\n{{- end }}",
		wrap(a.Meaning), strings.Join(selectors, " or "), values, "Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}", wrap(a.advice()))
}

// wrap breaks a paragraph into lines.
func wrap(paragraph string) string {
	const width = 138
	var lines []string
	for word := range strings.FieldsSeq(paragraph) {
		if last := len(lines) - 1; last >= 0 && len(lines[last])+len(word) < width {
			lines[last] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return strings.Join(lines, "\n")
}
