// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"errors"
	"io"
	"log"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

func TestTags(t *testing.T) {
	for _, tc := range []struct{ what, version, published, want string }{
		{"the first release", "0.5.0", "", "0.5.0 0.5 latest"},
		{"a patch", "0.5.1", "0.5.0 0.5 latest", "0.5.1 0.5 latest"},
		{"a repeated push", "0.5.0", "0.5.0 0.5 latest", "0.5.0 0.5 latest"},
		{"a first prerelease", "0.5.0-rc.1", "", "0.5.0-rc.1"},
		{"a prerelease", "0.6.0-rc.1", "0.5.0 0.5 latest", "0.6.0-rc.1"},
		{"a patch after a prerelease", "0.5.1", "0.5.0 0.6.0-rc.1", "0.5.1 0.5 latest"},
		{"a patch of an older line", "0.9.1", "0.9.0 0.10.0", "0.9.1 0.9"},
		{"a repeated push of an older patch", "0.5.9", "0.5.9 0.5.10", "0.5.9"},
		{"build metadata", "0.5.0+a-b", "", "0.5.0_a-b 0.5 latest"},
		{"after build metadata", "0.5.0", "0.5.1_a", "0.5.0"},
	} {
		got := strings.Join(tagsFor(tc.version, strings.Fields(tc.published)), " ")
		if got != tc.want {
			t.Errorf("%s: the tags are %q, want %q", tc.what, got, tc.want)
		}
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// archive writes an image without layers.
func archive(t *testing.T, version, architecture string) string {
	t.Helper()
	return labeled(t, architecture, map[string]string{versionLabel: version})
}

func labeled(t *testing.T, architecture string, labels map[string]string) string {
	t.Helper()
	config := &v1.ConfigFile{OS: "linux", Architecture: architecture, Config: v1.Config{Labels: labels}}
	path := filepath.Join(t.TempDir(), "image.tar")
	if err := tarball.WriteToFile(path, must(name.NewTag("holdfast:test")), must(mutate.ConfigFile(empty.Image, config))); err != nil {
		t.Fatal(err)
	}
	return path
}

// TestPush publishes several releases in turn. packages.TestRehearsal pushes real images to a real registry.
func TestPush(t *testing.T) {
	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	defer server.Close()
	repository := server.Listener.Addr().String() + "/holdfast"
	pushed := func(archives ...string) error { return push(t.Context(), repository, archives, io.Discard) }
	for _, version := range []string{"0.5.0", "0.6.0", "0.5.1", "0.7.0-rc.1"} {
		if err := pushed(archive(t, version, "amd64"), archive(t, version, "arm64")); err != nil {
			t.Fatal(err)
		}
	}

	if err := pushed(archive(t, "0.5.0", "arm64"), archive(t, "0.5.0", "amd64")); err != nil {
		t.Errorf("repeating a push: %v", err)
	}
	if err := pushed(archive(t, "0.6.0", "amd64")); !errors.Is(err, errPublished) {
		t.Errorf("replacing a version: %v, want %v", err, errPublished)
	}
	for what, archives := range map[string][]string{
		"two versions":           {archive(t, "0.8.0", "amd64"), archive(t, "0.8.1", "arm64")},
		"one architecture twice": {archive(t, "0.8.0", "amd64"), archive(t, "0.8.0", "amd64")},
		"no version":             {archive(t, "", "amd64")},
	} {
		if err := pushed(archives...); err == nil {
			t.Errorf("archives with %s were pushed", what)
		}
	}

	for tag, version := range map[string]string{"latest": "0.6.0", "0.6": "0.6.0", "0.5": "0.5.1", "0.5.0": "0.5.0", "0.7.0-rc.1": "0.7.0-rc.1"} {
		for _, architecture := range []string{"amd64", "arm64"} {
			platform := remote.WithPlatform(v1.Platform{OS: "linux", Architecture: architecture})
			image := must(remote.Image(must(name.NewTag(repository+":"+tag)), platform))
			config := must(image.ConfigFile())
			got := []string{config.Config.Labels[versionLabel], config.Architecture}
			if want := []string{version, architecture}; !slices.Equal(got, want) {
				t.Errorf("the tag %s has the image %v, want %v", tag, got, want)
			}
		}
	}
}

func TestVariantHasItsOwnTags(t *testing.T) {
	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	defer server.Close()
	repository := server.Listener.Addr().String() + "/holdfast"
	for _, version := range []string{"0.6.0", "0.5.1"} {
		variant := labeled(t, "amd64", map[string]string{versionLabel: version, variantLabel: "consul"})
		if err := push(t.Context(), repository, []string{variant, archive(t, version, "amd64")}, io.Discard); err != nil {
			t.Fatal(err)
		}
	}
	for tag, want := range map[string][2]string{
		"latest": {"0.6.0", ""}, "0.5.1": {"0.5.1", ""}, "latest-consul": {"0.6.0", "consul"}, "0.5-consul": {"0.5.1", "consul"},
	} {
		image := must(remote.Image(must(name.NewTag(repository + ":" + tag))))
		labels := must(image.ConfigFile()).Config.Labels
		if got := [2]string{labels[versionLabel], labels[variantLabel]}; got != want {
			t.Errorf("the tag %s has the image %q, want %q", tag, got, want)
		}
	}
}
