// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package containers

import (
	"context"
	"crypto/sha256"
	_ "embed" // for customizeScript
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/test/vm"
)

// suite is the image's Debian release. packages lists the relevant packages of Google's Debian images.
const suite = "bookworm"

var packages = []string{
	"systemd", "systemd-sysv", "dbus", "udev", "openssh-server", "sudo", "procps", "iproute2", "kmod", "login", "passwd", "ca-certificates", "curl",
	"util-linux", "fdisk", "e2fsprogs", "xfsprogs", "google-guest-agent", "google-compute-engine-oslogin",
}

// customizeScript is the last step of the image build.
//
//go:embed customize.sh
var customizeScript string

// recipeVersion is part of the cache key. Increment it when the build changes in a way that the other inputs do not
// reflect.
const recipeVersion = 1

// families are the substrings of image links that select this image.
var families = []string{"family/debian-12", "debian-12-bookworm"}

// isImage reports whether link refers to the image that this package builds.
func isImage(link string) bool {
	for _, f := range families {
		if strings.Contains(link, f) {
			return true
		}
	}
	return false
}

// tree returns the directory with the image's files, building it if necessary. The caller must not modify them.
func tree(ctx context.Context) (string, error) {
	args := []string{
		"--quiet", "--variant=minbase", "--format=directory", "--include=" + strings.Join(packages, ","),
		"--dpkgopt=path-exclude=/usr/share/man/*", "--dpkgopt=path-exclude=/usr/share/doc/*",
		"--dpkgopt=path-exclude=/usr/share/locale/*", "--dpkgopt=path-include=/usr/share/doc/*/copyright",
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%d\n%q\n%q\n%q\n", recipeVersion, args, suite, customizeScript))
	return vm.Cached(ctx, "tree-"+hex.EncodeToString(sum[:8]), func(ctx context.Context, work string) error {
		script := filepath.Join(work, "customize.sh")
		if err := os.WriteFile(script, []byte(customizeScript), 0o700); err != nil {
			return err
		}
		return vm.Run(ctx, "mmdebstrap", append(args, "--customize-hook="+script, suite, filepath.Join(work, "made"))...)
	})
}
