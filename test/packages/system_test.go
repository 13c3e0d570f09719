// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package packages

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/units"
)

// common are the files of both packages.
var common = []string{
	"/usr/bin/holdfast",
	"/usr/lib/systemd/system/holdfast-agent.service",
	"/usr/lib/sysusers.d/holdfast.conf",
	"/usr/lib/tmpfiles.d/holdfast.conf",
	"/usr/share/bash-completion/completions/holdfast",
	"/usr/share/fish/vendor_completions.d/holdfast.fish",
	"/usr/share/man/man1/holdfast.1.gz",
}

// TestDeb checks that dpkg installs the package, refuses to remove it while the machine is a node, and otherwise
// removes it completely.
func TestDeb(t *testing.T) {
	root := t.TempDir()
	dpkg := installDeb(t, root)
	check(t, root, append(slices.Clone(common), "/usr/share/doc/holdfast/copyright", "/usr/share/doc/holdfast/THIRD_PARTY_LICENSES",
		"/usr/share/zsh/vendor-completions/_holdfast"))

	engine := filepath.Join(root, "etc/systemd/system", units.EngineUnit)
	write(t, engine, "[Service]\nExecStart=\"/usr/bin/holdfast\" engine\n")
	out, err := dpkg("--remove", "holdfast")
	if err == nil || !strings.Contains(out, "Run holdfast agent remove first") {
		t.Errorf("removal from a node was not refused: %v\n%s", err, out)
	}
	if err := os.Remove(engine); err != nil {
		t.Fatal(err)
	}
	if out, err := dpkg("--remove", "holdfast"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if left := files(t, root); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

// installDeb installs the .deb into root, and returns a function that runs dpkg on that root.
func installDeb(t *testing.T, root string) (dpkg func(args ...string) (string, error)) {
	t.Helper()
	deb := released(t, debPackage)
	if _, err := exec.LookPath("dpkg"); err != nil {
		t.Skip("requires dpkg: ", err)
	}
	write(t, filepath.Join(root, "var/lib/dpkg/status"), "")
	for _, dir := range []string{"updates", "info", "triggers"} {
		if err := os.MkdirAll(filepath.Join(root, "var/lib/dpkg", dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	dpkg = func(args ...string) (string, error) {
		// Maintainer scripts run outside the root, because it has no shell. They find it through DPKG_ROOT.
		args = append([]string{"--root=" + root, "--log=/dev/null", "--force-not-root", "--force-script-chrootless"}, args...)
		out, err := exec.CommandContext(t.Context(), "dpkg", args...).CombinedOutput()
		return string(out), err
	}
	if out, err := dpkg("--install", deb); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return dpkg
}

// TestRPM: rpm installs the package.
func TestRPM(t *testing.T) {
	rpm := released(t, rpmPackage)
	if _, err := exec.LookPath("rpm"); err != nil {
		t.Skip("requires rpm (scripts/deps.sh tests installs it): ", err)
	}
	if os.Geteuid() != 0 {
		t.Skip("requires root for rpm --root")
	}
	root := t.TempDir()
	// Scripts would run inside the root, which has no shell.
	out, err := exec.CommandContext(t.Context(), "rpm", "--root="+root, "--dbpath=/var/lib/rpm", "--install", "--nodeps", "--noscripts", "--nosignature", rpm).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	check(t, root, append(slices.Clone(common), "/usr/share/licenses/holdfast/LICENSE", "/usr/share/licenses/holdfast/THIRD_PARTY_LICENSES",
		"/usr/share/zsh/site-functions/_holdfast"))
}

// check verifies an installed package: it has the expected files, the binary runs, and its units match those of
// `holdfast agent install` except for the node's name.
func check(t *testing.T, root string, want []string) {
	t.Helper()
	slices.Sort(want)
	if d := cmp.Diff(want, files(t, root)); d != "" {
		t.Errorf("files (-want +installed):\n%s", d)
	}
	out, err := exec.CommandContext(t.Context(), filepath.Join(root, "usr/bin/holdfast"), "version").CombinedOutput()
	if err != nil || !strings.HasPrefix(string(out), "holdfast "+version(t)) {
		t.Errorf("%s, %v; want version %s", out, err, version(t))
	}
	set, err := units.MakeAgent(units.Host{Node: "a", Binary: "/usr/bin/holdfast", Systemd: units.MinSystemd})
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range set.Files {
		at := filepath.Join("/usr/lib", strings.TrimPrefix(f.Path, "/etc"))
		is, err := os.ReadFile(filepath.Join(root, at))
		if err != nil {
			t.Error(err)
			continue
		}
		if d := cmp.Diff(strings.Replace(f.Text, " of node a\n", "\n", 1), string(is)); d != "" {
			t.Errorf("%s (-agent install +package):\n%s", at, d)
		}
	}
}

// files lists the files under root, excluding the package managers' databases.
func files(t *testing.T, root string) (all []string) {
	t.Helper()
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		at := strings.TrimPrefix(path, root)
		if at == "/var/lib/dpkg" || at == "/var/lib/rpm" {
			return fs.SkipDir
		}
		if !d.IsDir() {
			all = append(all, at)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}
