// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Command push uploads the image archives of one release to a container registry, as one image per variant for all its
// architectures. It prints each name that refers to them afterwards.
//
// It uses the credentials of docker login or podman login. A push that was interrupted can be repeated, but the image of a
// published version is never replaced.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
)

// errPublished is returned if the version's tag refers to another image.
var errPublished = errors.New("a published version is never replaced: release a new one")

func main() {
	repository := flag.String("repository", "", "`name` of the image without a tag, including the registry's host")
	flag.Parse()
	if *repository == "" || flag.NArg() == 0 {
		fmt.Fprintln(os.Stderr, "usage: push -repository HOST/NAME ARCHIVE...")
		os.Exit(2)
	}
	if err := push(context.Background(), *repository, flag.Args(), os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "Error:", err)
		os.Exit(1)
	}
}

func push(ctx context.Context, to string, archives []string, out io.Writer) error {
	repository, err := name.NewRepository(to, name.StrictValidation) // so that Docker Hub is not the default
	if err != nil {
		return err
	}
	variants, err := bySuffix(archives)
	if err != nil {
		return err
	}
	for _, suffix := range slices.Sorted(maps.Keys(variants)) {
		if err := pushVariant(ctx, repository, suffix, variants[suffix], out); err != nil {
			return err
		}
	}
	return nil
}

func pushVariant(ctx context.Context, repository name.Repository, suffix string, archives []string, out io.Writer) error {
	index, version, err := combine(archives)
	if err != nil {
		return err
	}
	options := []remote.Option{remote.WithContext(ctx), remote.WithAuthFromKeychain(authn.DefaultKeychain)}
	digest, err := index.Digest()
	if err != nil {
		return err
	}
	// The upload without a tag creates the repository. Before that, a registry may refuse to list its tags.
	if err := remote.WriteIndex(repository.Digest(digest.String()), index, options...); err != nil {
		return fmt.Errorf("upload to %s: %w", repository, err)
	}
	published, err := remote.List(repository, options...)
	if err != nil && !isNotFound(err) {
		return fmt.Errorf("list the tags of %s: %w", repository, err)
	}
	tags := variantTags(version, suffix, published)
	if slices.Contains(published, tags[0]) {
		if err := checkSame(repository.Tag(tags[0]), digest, options); err != nil {
			return err
		}
	}
	for _, tag := range tags {
		reference := repository.Tag(tag)
		if err := remote.Tag(reference, index, options...); err != nil {
			return fmt.Errorf("set the tag %s: %w", reference, err)
		}
		fmt.Fprintln(out, reference)
	}
	return nil
}

// isNotFound reports whether the response was 404, which some registries send for a repository without tags.
func isNotFound(err error) bool {
	response, ok := errors.AsType[*transport.Error](err)
	return ok && response.StatusCode == http.StatusNotFound
}

// checkSame returns errPublished unless an existing tag has the digest.
func checkSame(tag name.Tag, digest v1.Hash, options []remote.Option) error {
	existing, err := remote.Head(tag, options...)
	if err != nil {
		return fmt.Errorf("read %s: %w", tag, err)
	}
	if existing.Digest != digest {
		return fmt.Errorf("%s is %s, but the archives are %s: %w", tag, existing.Digest, digest, errPublished)
	}
	return nil
}
