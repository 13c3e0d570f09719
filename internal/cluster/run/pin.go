// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// BuildOf identifies the binary at path. It returns the zero Build if the file cannot be read.
func BuildOf(path string) plan.Build {
	return plan.Build{Sum: build.Sum(path), Version: build.VersionOf(path)}
}

// Binaries are the places that a cluster's binary can come from.
type Binaries struct {
	// Local is the path of the configured or default binary, or empty if it is missing.
	Local string
	// Installed is empty for a new cluster.
	Installed plan.Installed
	// Platform reaches the servers. It may be nil.
	Platform platform.Platform
}

// For returns the path of the binary for want. If a pin keeps the servers' binary, that is a verified copy in the user's
// cache. A plan makes the copy too, so that it fails before any machine is deleted.
func (b Binaries) For(ctx context.Context, want spec.Cluster) (string, error) {
	if want.BinaryVersion == "" {
		return b.Local, nil
	}
	installed := b.Installed.Trusted(want.BinaryVersion)
	if installed.Version == "" && want.Binary == "" {
		installed = b.onDisks(ctx).Trusted(want.BinaryVersion)
	}
	chosen, err := plan.ChooseBuild(want, BuildOf(b.Local), installed)
	if err != nil {
		return "", err
	}
	path, err := b.obtain(ctx, chosen.Sum)
	if err != nil {
		return "", plan.NoPinnedBinary(want.BinaryVersion, "its binary cannot be copied from a server: "+err.Error())
	}
	support, err := build.Inspect(path)
	if err != nil {
		return "", plan.NoPinnedBinary(want.BinaryVersion, err.Error())
	}
	return path, plan.CheckPinned(support, want)
}

// onDisks returns the builds of the servers' files, for a cluster whose agents have not reported them.
func (b Binaries) onDisks(ctx context.Context) plan.Installed {
	found := map[string]plan.Build{}
	for name := range b.Installed.Servers {
		found[name] = plan.Build{}
		content, err := b.read(ctx, name)
		if err == nil {
			found[name] = plan.Build{Sum: sumOf(content), Version: build.VersionIn(content)}
		}
	}
	return plan.Installed{Servers: found}
}

var sumRE = lazyregexp.New(`^[0-9a-f]{64}$`)

// obtain returns the path of a file with the given SHA-256 sum.
func (b Binaries) obtain(ctx context.Context, sum string) (string, error) {
	if !sumRE.MatchString(sum) { // it becomes a file name
		return "", fmt.Errorf("%q is not a SHA-256 sum", sum)
	}
	if build.Sum(b.Local) == sum {
		return b.Local, nil
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	path := filepath.Join(cache, "holdfast", "binaries", sum)
	if build.Sum(path) == sum {
		return path, nil
	}
	failures := []error{fmt.Errorf("none has returned the file with sha256 %.12s", sum)}
	for _, name := range slices.Sorted(maps.Keys(b.Installed.Servers)) {
		content, err := b.read(ctx, name)
		switch {
		case err != nil:
			failures = append(failures, fmt.Errorf("node %s: %w", name, err))
		case sumOf(content) != sum:
			failures = append(failures, fmt.Errorf("node %s: its file has another checksum", name))
		default:
			return path, writeExecutable(path, content)
		}
	}
	return "", errors.Join(failures...)
}

func (b Binaries) read(ctx context.Context, node string) ([]byte, error) {
	if b.Platform != nil {
		if reader, ok := b.Platform.Node(node).(platform.BinaryReader); ok {
			return reader.ReadBinary(ctx)
		}
	}
	return nil, errors.New("its machine cannot be reached")
}

func sumOf(content []byte) string { return fmt.Sprintf("%x", sha256.Sum256(content)) }

// writeExecutable replaces path atomically, because concurrent plans share the cache. It does not sync: every use verifies
// the file.
func writeExecutable(path string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), "partial-")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(f.Name()) }() // it no longer exists after the rename
	_, err = f.Write(content)
	err = errors.Join(err, f.Chmod(0o700), f.Close())
	if err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}
