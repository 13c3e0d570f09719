// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package units

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// The agent never writes or removes what this file finds.

// unitDirs are the directories from which systemd reads drop-ins.
var unitDirs = []string{
	"/etc/systemd/system.control", "/run/systemd/system.control", "/run/systemd/transient", "/run/systemd/generator.early", unitDir,
	"/etc/systemd/system.attached", "/run/systemd/system", "/run/systemd/system.attached", "/run/systemd/generator",
	"/usr/local/lib/systemd/system", "/usr/lib/systemd/system", "/run/systemd/generator.late",
}

var (
	execStartRE       = lazyregexp.New(`(?m)^\s*ExecStart\s*=`)
	environmentFileRE = lazyregexp.New(`(?m)^\s*EnvironmentFile\s*=\s*-?(/.*?)\s*$`)
)

// engineDropIns returns the drop-ins that apply to the engine's unit, in the order in which systemd reads them.
func engineDropIns(root string) []string {
	var all []string
	for _, dir := range unitDirs {
		for _, unit := range []string{EngineUnit, "holdfast-.service", "service"} {
			paths, _ := filepath.Glob(filepath.Join(root, dir, unit+".d", "*.conf")) // the pattern is valid
			all = append(all, paths...)
		}
	}
	slices.SortStableFunc(all, func(a, b string) int { return strings.Compare(filepath.Base(a), filepath.Base(b)) })
	return all
}

// matching returns the readable files that match an expression.
func matching(paths []string, re *regexp.Regexp) []string {
	return slices.DeleteFunc(paths, func(path string) bool {
		text, err := os.ReadFile(path)
		return err != nil || !re.Match(text)
	})
}

// EngineOverrides returns the drop-ins that replace the engine's command line, on the machine whose file system is at
// root. The last one takes effect.
func EngineOverrides(root string) []string {
	return matching(engineDropIns(root), execStartRE.Compiled())
}

// ManagerEnvironment is the place of a variable that systemd passes to every service.
const ManagerEnvironment = "the environment of systemd"

// EngineVariable returns the places that pass an environment variable to the engine at its next start: ManagerEnvironment,
// drop-ins, and the environment files that those name. The last one takes effect.
func EngineVariable(ctx context.Context, sys System, root, name string) ([]string, error) {
	assigns := regexp.MustCompile(`(?m)^\s*([^#;\s].*[\t "'=])?` + regexp.QuoteMeta(name) + `\s*=`)
	var places []string
	out, err := sys.Run(ctx, "systemctl", "show-environment")
	if err != nil {
		return nil, err
	}
	if assigns.MatchString(out) {
		places = append(places, ManagerEnvironment)
	}
	dropIns := engineDropIns(root)
	var named []string
	for _, path := range dropIns {
		text, _ := os.ReadFile(path) // an unreadable file names nothing
		for _, match := range environmentFileRE.Compiled().FindAllSubmatch(text, -1) {
			paths, _ := filepath.Glob(filepath.Join(root, string(match[1]))) // systemd finds nothing for an invalid pattern either
			named = append(named, paths...)
		}
	}
	return append(places, matching(append(dropIns, named...), assigns)...), nil
}
