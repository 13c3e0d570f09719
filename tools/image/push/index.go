// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"fmt"
	"maps"
	"slices"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

const (
	versionLabel = "org.opencontainers.image.version"
	variantLabel = "io.github.holdfastdb.variant"
)

// bySuffix groups archives by the suffix of their variant's tags. That of the minimal image is empty.
func bySuffix(archives []string) (map[string][]string, error) {
	groups := map[string][]string{}
	for _, path := range archives {
		_, config, err := load(path)
		if err != nil {
			return nil, fmt.Errorf("read the image in %s: %w", path, err)
		}
		suffix := config.Config.Labels[variantLabel]
		if suffix != "" {
			suffix = "-" + suffix
		}
		groups[suffix] = append(groups[suffix], path)
	}
	return groups, nil
}

// combine returns the index of the images in the archives, and their common version. The order of the archives does not matter.
func combine(archives []string) (index v1.ImageIndex, version string, err error) {
	images := map[string]mutate.IndexAddendum{}
	for _, path := range archives {
		image, config, err := load(path)
		if err != nil {
			return nil, "", fmt.Errorf("read the image in %s: %w", path, err)
		}
		own := config.Config.Labels[versionLabel]
		if own == "" {
			return nil, "", fmt.Errorf("%s lacks the label %s: build it with make package", path, versionLabel)
		}
		if version != "" && own != version {
			return nil, "", fmt.Errorf("%s has version %s, but %s has %s", path, own, archives[0], version)
		}
		if _, ok := images[config.Architecture]; ok {
			return nil, "", fmt.Errorf("%s is the second image for %s", path, config.Architecture)
		}
		version = own
		images[config.Architecture] = mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: config.Platform()}}
	}
	index = mutate.IndexMediaType(empty.Index, types.DockerManifestList) // the images have Docker's media types too
	for _, architecture := range slices.Sorted(maps.Keys(images)) {
		index = mutate.AppendManifests(index, images[architecture])
	}
	return index, version, nil
}

func load(path string) (v1.Image, *v1.ConfigFile, error) {
	image, err := tarball.ImageFromPath(path, nil)
	if err != nil {
		return nil, nil, err
	}
	config, err := image.ConfigFile()
	return image, config, err
}
