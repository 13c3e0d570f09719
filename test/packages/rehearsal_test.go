// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package packages

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/podman"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/sandbox"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// TestRehearsal takes the steps of .github/workflows/release.yml that follow the build, with a temporary key and registries on
// loopback. It then installs the release as a new user does. Its sandbox has no route to a public registry.
func TestRehearsal(t *testing.T) {
	if !sandbox.Inside() {
		folder(t)
		if os.Geteuid() != 0 {
			t.Skip("requires root for a sandbox and for Podman")
		}
		defer podman.RemoveGroups()
		sandbox.Repeat(t)
		return
	}
	for _, program := range []string{"gpg", "terraform", "tofu", "podman", "docker-registry"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Fatal("make test-long SUITE=packages installs what the rehearsal needs: ", err)
		}
	}
	signer := newSigner(t)
	release := readAssets(t, publish(t, signer))
	key, otherKey := signer.publicKey(), newSigner(t).publicKey()

	user := &shell{t: t, dir: t.TempDir(), env: os.Environ()}
	user.run("tar", "--extract", "--file", release.path(filepath.Base(released(t, binaryArchive))))
	for name := range registryHosts {
		program, err := exec.LookPath(name)
		if err != nil {
			t.Fatal(err)
		}
		t.Run(name, func(t *testing.T) {
			in := serveProvider(t, release, key, program)
			in.holdfast = filepath.Join(user.dir, "holdfast")
			if out := runCluster(t, in); !strings.Contains(out, "signed, key ID "+key.ID) {
				t.Errorf("init did not report the signature of the key %s:\n%s", key.ID, out)
			}
			checkRefused(t, "another key", serveProvider(t, release, otherKey, program), "signature from unknown issuer")
			altered, sum := alterArchive(t, release)
			checkRefused(t, "an altered archive", serveProvider(t, altered, key, program), "archive has incorrect checksum")
			replaceSum(t, altered, sum)
			checkRefused(t, "an altered archive and checksum", serveProvider(t, altered, key, program), "error checking signature")
		})
	}
	t.Run("image", func(t *testing.T) { rehearseImage(t, release) })
}

// checkRefused checks that init fails for a reason.
func checkRefused(t *testing.T, what string, in installation, reason string) {
	t.Helper()
	out, err := newWorkspace(t, in).run(t.Context(), in.terraform, initArgs...)
	unwrapped := strings.Join(strings.Fields(out), " ")
	if err == nil || !strings.Contains(unwrapped, reason) {
		t.Errorf("with %s, init must fail with %q:\n%s", what, reason, out)
	}
}

// alterArchive returns a copy of the release in which this machine's archive is another valid one, and that archive's digest.
func alterArchive(t *testing.T, r assets) (altered assets, sum string) {
	t.Helper()
	altered = r
	altered.dir = t.TempDir()
	for _, name := range []string{"SHA256SUMS", "SHA256SUMS.sig", "manifest.json"} {
		write(t, altered.path(r.provider(name)), readFile(t, r.path(r.provider(name))))
	}
	var content bytes.Buffer
	archive := zip.NewWriter(&content)
	if _, err := archive.Create("terraform-provider-holdfast_v" + r.version); err != nil {
		t.Fatal(err)
	}
	if err := archive.Close(); err != nil {
		t.Fatal(err)
	}
	write(t, altered.path(filepath.Base(released(t, providerArchive))), content.String())
	return altered, digest(content.String())
}

// replaceSum changes the checksum of this machine's archive, but not the signature.
func replaceSum(t *testing.T, r assets, sum string) {
	t.Helper()
	path := r.path(r.provider("SHA256SUMS"))
	old := checksums(t, path)[filepath.Base(released(t, providerArchive))]
	write(t, path, strings.Replace(readFile(t, path), old, sum, 1))
}

// rehearseImage pushes the image with the workflow's command, and then pulls and runs it.
func rehearseImage(t *testing.T, r assets) {
	if err := podman.Prepare(); err != nil {
		t.Fatal(err)
	}
	serveImages(t)
	s := &shell{t: t, dir: t.TempDir()}
	registries := filepath.Join(s.dir, "registries.conf")
	write(t, registries, "[[registry]]\nlocation = \""+registryAddress+"\"\ninsecure = true\n")
	s.env = append(os.Environ(), "MAKEFLAGS=", "PASSWORD="+registryPassword, "CONTAINERS_REGISTRIES_CONF="+registries,
		"DOCKER_CONFIG="+s.dir, "REGISTRY_AUTH_FILE="+filepath.Join(s.dir, "config.json"))
	s.run("sh", "-c", `echo "$PASSWORD" | podman login --username "$1" --password-stdin "$2"`, "sh", registryUser, registryAddress)

	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	const repository = registryAddress + "/holdfastdb/holdfast"
	image := repository + ":" + strings.ReplaceAll(r.version, "+", "_")
	push := []string{"--no-print-directory", "-C", root, "push-image", "IMAGE=" + repository, "BIN=" + filepath.Dir(folder(t))}
	pushed := strings.Fields(s.run("make", push...))
	withoutMetadata, _, _ := strings.Cut(r.version, "+")
	stable := !strings.Contains(withoutMetadata, "-")
	if !slices.Contains(pushed, image) || slices.Contains(pushed, repository+":latest") != stable {
		t.Errorf("version %s was pushed as %v", r.version, pushed)
	}
	if again := strings.Fields(s.run("make", push...)); !slices.Equal(again, pushed) {
		t.Errorf("a repeated job pushed %v, and the first one %v", again, pushed)
	}
	pullAndRun(t, s, r, image)
	pullAndRun(t, s, r, image+"-consul")
	s.run("podman", "run", "--rm", "--network=none", image+"-consul", "sh", "-c", "curl --version")
}

func pullAndRun(t *testing.T, s *shell, r assets, image string) {
	checkIndex(t, r, s.run("podman", "manifest", "inspect", image))

	s.run("podman", "pull", "--quiet", image)
	if got := s.run("podman", "run", "--rm", "--network=none", image, "version"); !strings.Contains(got, r.version) {
		t.Errorf("the image reports %q, want version %s", got, r.version)
	}
	container := s.run("podman", "run", "--detach", image)
	defer s.run("podman", "rm", "--force", "--volumes", "--time=0", container)
	var written string
	wait.Within(t, 3*time.Minute, "the container accepts a write", func() bool {
		out, err := exec.CommandContext(t.Context(), "podman", "exec", container, "consul", "kv", "put", "greeting", "hello").CombinedOutput()
		written = string(out)
		return err == nil
	}, &written)
	if got := s.run("podman", "exec", container, "consul", "kv", "get", "greeting"); got != "hello" {
		t.Errorf("the container reads %q", got)
	}
}

// checkIndex checks that the image is an index with one entry for each architecture for Linux that the provider has. A client
// selects its entry by the platform: https://github.com/opencontainers/image-spec/blob/main/image-index.md.
func checkIndex(t *testing.T, r assets, text string) {
	t.Helper()
	var index struct {
		Manifests []struct {
			Platform struct{ OS, Architecture string }
		}
	}
	if err := json.Unmarshal([]byte(text), &index); err != nil {
		t.Fatal(err)
	}
	got, want := map[platform]int{}, map[platform]int{}
	for _, m := range index.Manifests {
		got[platform{OS: m.Platform.OS, Arch: m.Platform.Architecture}]++
	}
	for _, p := range r.archives() {
		if p.OS == "linux" {
			want[p] = 1
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the platforms of the image (-want +got):\n%s", diff)
	}
}
