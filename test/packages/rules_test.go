// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package packages

import (
	"archive/zip"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Sources of the rules.
const (
	publishing = "https://developer.hashicorp.com/terraform/registry/providers/publishing"
	tofuImport = "https://github.com/opentofu/registry/blob/bcb307dde6e01d26df795ea5661ab2ed57586ea8/src/internal/provider/version.go"
	// An earlier form of OpenTofu's import chose the files by the ends of their names.
	tofuSuffixes = "https://github.com/opentofu/registry/blob/4d8711b443f59ea37457cce63715ffddde1abf30/src/internal/provider/artifacts.go"
)

// A rule is what a provider registry requires of the files of a GitHub release.
type rule struct {
	name    string
	sources []string
	check   func(t *testing.T, r assets)
}

var rules = []rule{
	{"archives and their binaries are named after the provider", []string{publishing, tofuImport}, checkArchives},
	{"the manifest has the protocol", []string{publishing, tofuImport}, checkManifest},
	{"SHA256SUMS lists exactly the archives and the manifest", []string{
		publishing,
		"https://github.com/ngrok/terraform-provider-ngrok/pull/61",   // without the manifest, the import failed silently
		"https://github.com/openai/terraform-provider-openai/pull/98", // with other files, the version was rejected
	}, checkProviderSums},
	{"the signature is binary", []string{publishing}, checkBinarySignature},
	{"no other file looks like one of the provider", []string{
		"https://github.com/hashicorp/terraform/issues/26282", // another archive made terraform init fail
		tofuSuffixes,
	}, checkOtherNames},
}

// TestRegistryRules checks the files that the workflow uploads. It has been seen to fail for one checksum file with all files,
// and for an archive of holdfast with _OS_ARCH in its name.
func TestRegistryRules(t *testing.T) {
	folder(t)
	r := readAssets(t, publish(t, newSigner(t)))
	for _, rule := range rules {
		t.Run(rule.name, func(t *testing.T) {
			t.Log("sources:", rule.sources)
			rule.check(t, r)
		})
	}
	t.Run("the other files have their own checksums", func(t *testing.T) {
		sums := "holdfast-" + r.version + "-checksums.txt"
		r.checkSums(t, sums, slices.DeleteFunc(r.others(), func(name string) bool { return name == sums || name == sums+".sig" }))
	})
}

// assets are the files of a GitHub release.
type assets struct {
	dir, version string
	names        []string
}

func readAssets(t *testing.T, dir string) assets {
	t.Helper()
	names, err := fs.Glob(os.DirFS(dir), "*")
	if err != nil {
		t.Fatal(err)
	}
	return assets{dir: dir, version: version(t), names: names}
}

// provider returns the name of one of the provider's files.
func (r assets) provider(suffix string) string {
	return "terraform-provider-holdfast_" + r.version + "_" + suffix
}

func (r assets) path(name string) string { return filepath.Join(r.dir, name) }

// A platform has the form of the provider registry protocol.
type platform struct {
	OS   string `json:"os"`
	Arch string `json:"arch"`
}

// archiveSuffix matches the platforms that OpenTofu's import looks for.
var archiveSuffix = regexp.MustCompile(`^(darwin|freebsd|linux|openbsd|solaris|windows)_(386|amd64|arm|arm64)\.zip$`)

// archives returns the provider's archives by name.
func (r assets) archives() map[string]platform {
	found := map[string]platform{}
	for _, name := range r.names {
		suffix, ok := strings.CutPrefix(name, r.provider(""))
		if m := archiveSuffix.FindStringSubmatch(suffix); ok && m != nil {
			found[name] = platform{OS: m[1], Arch: m[2]}
		}
	}
	return found
}

// others returns the files that no provider registry should read.
func (r assets) others() []string {
	own := slices.Collect(maps.Keys(r.archives()))
	own = append(own, r.provider("manifest.json"), r.provider("SHA256SUMS"), r.provider("SHA256SUMS.sig"))
	return slices.DeleteFunc(slices.Clone(r.names), func(name string) bool { return slices.Contains(own, name) })
}

type manifest struct {
	Version  int
	Metadata struct {
		Protocols []string `json:"protocol_versions"`
	}
}

func (r assets) manifest(t *testing.T) (m manifest) {
	t.Helper()
	if err := json.Unmarshal([]byte(readFile(t, r.path(r.provider("manifest.json")))), &m); err != nil {
		t.Fatal(err)
	}
	return m
}

func digest(content string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(content))) }

// checkSums checks that a checksum file has the digests of exactly these files.
func (r assets) checkSums(t *testing.T, sums string, names []string) {
	t.Helper()
	want := map[string]string{}
	for _, name := range names {
		want[name] = digest(readFile(t, r.path(name)))
	}
	if diff := cmp.Diff(want, checksums(t, r.path(sums))); diff != "" {
		t.Errorf("%s (-want +got):\n%s", sums, diff)
	}
}

func checkArchives(t *testing.T, r assets) {
	if len(r.archives()) == 0 {
		t.Fatalf("none of %v is an archive of the provider", r.names)
	}
	for name, platform := range r.archives() {
		archive, err := zip.OpenReader(r.path(name))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { archive.Close() })
		binary := "terraform-provider-holdfast_v" + r.version
		if platform.OS == "windows" {
			binary += ".exe"
		}
		if _, err := fs.Stat(archive, binary); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func checkManifest(t *testing.T, r assets) {
	m := r.manifest(t)
	if m.Version != 1 || !slices.Equal(m.Metadata.Protocols, []string{"6.0"}) {
		t.Errorf("manifest = %+v, want version 1 and protocol 6.0", m)
	}
}

func checkProviderSums(t *testing.T, r assets) {
	names := slices.Collect(maps.Keys(r.archives()))
	r.checkSums(t, r.provider("SHA256SUMS"), append(names, r.provider("manifest.json")))
}

func checkBinarySignature(t *testing.T, r assets) {
	if strings.HasPrefix(readFile(t, r.path(r.provider("SHA256SUMS.sig"))), "-----BEGIN") {
		t.Error("the signature is ASCII-armored")
	}
}

// confusable matches more than the sources report, because the Terraform Registry's own pattern is not public.
var confusable = regexp.MustCompile(`^terraform-provider-|_[a-zA-Z0-9]+_[a-zA-Z0-9]+[._]|SHA256SUMS|_manifest\.json`)

func checkOtherNames(t *testing.T, r assets) {
	for _, name := range r.others() {
		if part := confusable.FindString(name); part != "" {
			t.Errorf("%s has %q in its name", name, part)
		}
	}
}
