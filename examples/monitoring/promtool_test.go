// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package monitoring

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// promtool runs the promtool on PATH and returns its output.
func promtool(t *testing.T, args ...string) (string, error) {
	t.Helper()
	tier.Need(t, tier.Programs, tier.Long)
	out, err := exec.CommandContext(t.Context(), "promtool", args...).CombinedOutput()
	return string(out), err
}

func TestPromtool(t *testing.T) {
	for _, args := range [][]string{
		{"check", "config", "prometheus.yml"},
		{"check", "rules", "rules.yml"},
		{"test", "rules", "rules_test.yml"},
	} {
		t.Run(strings.Join(args, " "), func(t *testing.T) {
			if out, err := promtool(t, args...); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}

// TestPromtoolDashboard checks that the dashboard's expressions parse, by passing them to promtool as recording rules.
func TestPromtoolDashboard(t *testing.T) {
	d := readDashboard(t)
	all := d.expressions()
	group := map[string]any{"name": "dashboard"}
	var rules []map[string]string
	for i, where := range slices.Sorted(maps.Keys(all)) {
		expr := strings.ReplaceAll(all[where], "$__rate_interval", "1m")
		rules = append(rules, map[string]string{"record": fmt.Sprintf("dashboard:%d", i), "expr": expr})
	}
	group["rules"] = rules
	path := writeYAML(t, "dashboard.yml", map[string]any{"groups": []any{group}})
	if out, err := promtool(t, "check", "rules", path); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestEveryAlertMatters disables each alert that has a query of its own, and separately removes its "for" duration, and expects
// rules_test.yml to fail.
func TestEveryAlertMatters(t *testing.T) {
	for i, r := range readRules(t) {
		if r.selectsFindings() {
			continue
		}
		mutations := map[string]func(*rule){"never fires": func(r *rule) { r.Expr = "vector(0) > 1" }}
		if r.For != "" {
			mutations["does not wait"] = func(r *rule) { r.For = "" }
		}
		for name, mutate := range mutations {
			t.Run(r.Alert+" "+name, func(t *testing.T) {
				t.Parallel()
				changed := readRules(t)
				mutate(&changed[i])
				path := writeYAML(t, "rules.yml", ruleFile{Groups: []ruleGroup{{Name: "changed", Rules: changed}}})
				tests, err := os.ReadFile("rules_test.yml")
				if err != nil {
					t.Fatal(err)
				}
				copied := filepath.Join(filepath.Dir(path), "rules_test.yml")
				if err := os.WriteFile(copied, tests, 0o600); err != nil {
					t.Fatal(err)
				}
				if out, err := promtool(t, "test", "rules", "--run", testsOf(t, tests, r.Alert), copied); err == nil {
					t.Errorf("rules_test.yml still passes\n%s", out)
				} else if !strings.Contains(out, r.Alert) {
					t.Errorf("promtool failed for an unrelated reason: %v\n%s", err, out)
				}
			})
		}
	}
}

// testsOf returns a pattern for the names of the tests that expect an alert.
func testsOf(t *testing.T, content []byte, alert string) string {
	t.Helper()
	var file struct {
		Tests []struct {
			Name   string
			Checks []struct {
				Samples []struct{ Labels string } `yaml:"exp_samples"`
			} `yaml:"promql_expr_test"`
		}
	}
	if err := yaml.Unmarshal(content, &file); err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, test := range file.Tests {
		if strings.Contains(fmt.Sprint(test.Checks), strconv.Quote(alert)) {
			names = append(names, regexp.QuoteMeta(test.Name))
		}
	}
	return "^(" + strings.Join(names, "|") + ")$"
}

func writeYAML(t *testing.T, name string, v any) string {
	t.Helper()
	b, err := yaml.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
