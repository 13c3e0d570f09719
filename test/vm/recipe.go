// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package vm

import (
	"crypto/sha256"
	_ "embed" // for the recipe's scripts
	"encoding/hex"
	"fmt"
	"strings"
)

// suite is the image's Debian release. packages are installed in addition to the essential packages.
const suite = "bookworm"

var packages = []string{
	"linux-image-cloud-amd64", "initramfs-tools", "busybox", "kmod", "udev",
	"systemd", "systemd-sysv", "dbus", "openssh-server", "sudo", "procps", "iproute2", "iputils-ping",
	"util-linux", "fdisk", "e2fsprogs", "xfsprogs", "dmsetup", "google-guest-agent",
}

// essentialScript runs before the packages are installed, so that the initrd's configuration exists when the kernel
// package builds the initrd.
//
//go:embed recipe/essential.sh
var essentialScript string

// customizeScript is the last step of the image build.
//
//go:embed recipe/customize.sh
var customizeScript string

// The label and size of the root file system.
const (
	rootLabel = "root"
	rootSize  = 4 * GiB // sparse
)

// recipeVersion is part of the cache key. Increment it when the build changes in a way that the other inputs do not
// reflect.
const recipeVersion = 2

// bootstrap returns the arguments with which mmdebstrap fills the directory root.
func bootstrap(scripts, root string) []string {
	return []string{
		"--quiet", "--variant=apt", "--format=directory",
		"--include=" + strings.Join(packages, ","),
		"--dpkgopt=path-exclude=/usr/share/man/*", "--dpkgopt=path-exclude=/usr/share/doc/*",
		"--dpkgopt=path-exclude=/usr/share/locale/*", "--dpkgopt=path-include=/usr/share/doc/*/copyright",
		"--essential-hook=" + scripts + "/essential.sh",
		"--customize-hook=" + scripts + "/customize.sh",
		suite, root,
	}
}

// recipeHash returns the image's cache key.
func recipeHash() string {
	h := sha256.New()
	fmt.Fprintf(h, "%d\n%q\n%q\n%q\n%q\n%d\n", recipeVersion, bootstrap("", ""), essentialScript, customizeScript, rootLabel, rootSize)
	return hex.EncodeToString(h.Sum(nil))[:16]
}
