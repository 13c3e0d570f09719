// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"fmt"
	"io/fs"
	"path"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

// variant names the image that has what the callers of Consul's image use.
const variant = "consul"

// packageRecords has a file for each package, with its version and source. Vulnerability scanners read it.
const packageRecords = "var/lib/dpkg/status.d"

// applets are the links to BusyBox, by directory. It cannot list them during the build, which may be for another architecture.
var applets = []struct{ dir, names string }{
	{"bin", `ash base64 cat chgrp chmod chown cp date dd df echo egrep false fgrep grep gunzip gzip hostname ifconfig ip kill ln ls mkdir
		mktemp more mv netstat pidof ping ps pwd rm rmdir route sed sh sleep stat sync tar touch true uname watch zcat`},
	{"usr/bin", `[ awk basename clear cmp cut diff dirname du env expr find free head id killall less md5sum mkfifo nc nproc nslookup od
		paste printf readlink realpath seq sha256sum sort tail tee test timeout top tr uniq unzip uptime vi wc wget which whoami xargs yes`},
}

// aliases are the other links that scripts for Consul's image need. Debian has no su-exec, but gosu takes the same arguments.
var aliases = []entry{
	{name: "sbin/su-exec", mode: 0o777, target: "/usr/sbin/gosu"},
	{name: "usr/bin/su-exec", mode: 0o777, target: "/usr/sbin/gosu"},
	{name: "usr/bin/setcap", mode: 0o777, target: "/sbin/setcap"},
}

// configureVariant makes the image start as root, which internal/cli/entrypoint drops.
func configureVariant(c *v1.Config) {
	c.User = ""
	c.Env = append(c.Env, "HOLDFAST_IMAGE_VARIANT="+variant)
	c.Labels["io.github.holdfastdb.variant"] = variant
	c.Labels["org.opencontainers.image.licenses"] += " AND LicenseRef-Debian-packages"
}

// debianEntries returns the files of unpacked packages. All belong to root, and none is setuid.
func debianEntries(root fs.FS) ([]entry, error) {
	if err := checkLicences(root); err != nil {
		return nil, err
	}
	var all []entry
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || name == "." || isOmitted(name, d) {
			return err
		}
		e, err := readEntry(root, name)
		all = append(all, e)
		return err
	})
	for _, group := range applets {
		for name := range strings.FieldsSeq(group.names) {
			all = append(all, entry{name: group.dir + "/" + name, mode: 0o777, target: "/bin/busybox"})
		}
	}
	return append(all, aliases...), err
}

func checkLicences(root fs.FS) error {
	packages, err := fs.ReadDir(root, packageRecords)
	if err != nil {
		return err
	}
	for _, p := range packages {
		if _, err := fs.Stat(root, path.Join("usr/share/doc", p.Name(), "copyright")); err != nil {
			return fmt.Errorf("the package %s has no licence: %w", p.Name(), err)
		}
	}
	return nil
}

// isOmitted reports whether a file is a manual, a translation or a converter of character sets. Licences stay.
func isOmitted(name string, d fs.DirEntry) bool {
	shared, isShared := strings.CutPrefix(name, "usr/share/")
	folder, _, _ := strings.Cut(shared, "/")
	switch {
	case !isShared:
		return strings.Contains(name, "/gconv/")
	case folder == "doc":
		return strings.Count(shared, "/") > 1 && d.Name() != "copyright" && !strings.HasPrefix(d.Name(), "NOTICE")
	}
	return folder != "common-licenses"
}

func readEntry(root fs.FS, name string) (entry, error) {
	info, err := fs.Lstat(root, name)
	if err != nil {
		return entry{}, err
	}
	e := entry{name: name, mode: int64(info.Mode().Perm())}
	switch info.Mode().Type() {
	case fs.ModeDir:
		e.name += "/"
	case fs.ModeSymlink:
		e.target, err = fs.ReadLink(root, name)
	default:
		e.content, err = fs.ReadFile(root, name)
	}
	return e, err
}
