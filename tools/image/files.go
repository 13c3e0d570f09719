// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"archive/tar"
	"bytes"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// The IDs of the user consul. The image of Consul has a user of that name.
const (
	uid = 100
	gid = 1000
)

// entrypoint is the name under which the binary acts as the image's entry point: see internal/cli/entrypoint.
const entrypoint = "docker-entrypoint.sh"

// An entry is a directory if its name ends with a slash, a symbolic link if it has a target, and otherwise a file.
type entry struct {
	name, target string
	mode         int64
	content      []byte
	owned        bool // by the user consul, and not by root
}

// fileSystem returns a layer, as a tar archive.
func (r recipe) fileSystem(entries []entry) ([]byte, error) {
	var out bytes.Buffer
	archive := tar.NewWriter(&out)
	for _, e := range entries {
		h := &tar.Header{Typeflag: tar.TypeReg, Name: e.name, Linkname: e.target, Mode: e.mode, Size: int64(len(e.content)), ModTime: r.created}
		if strings.HasSuffix(e.name, "/") {
			h.Typeflag = tar.TypeDir
		} else if e.target != "" {
			h.Typeflag = tar.TypeSymlink
		}
		if e.owned {
			h.Uid, h.Gid = uid, gid
		}
		if err := archive.WriteHeader(h); err != nil {
			return nil, err
		}
		if _, err := archive.Write(e.content); err != nil {
			return nil, err
		}
	}
	if err := archive.Close(); err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

func (r recipe) entries() ([]entry, error) {
	binary, err := os.ReadFile(r.binary)
	if err != nil {
		return nil, err
	}
	var all []entry
	for dir := range strings.FieldsSeq("bin etc etc/ssl etc/ssl/certs usr usr/local usr/local/bin usr/share usr/share/doc usr/share/doc/holdfast") {
		all = append(all, entry{name: dir + "/", mode: 0o755})
	}
	all = append(all, []entry{
		{name: "bin/holdfast", mode: 0o755, content: binary},
		{name: "bin/consul", mode: 0o777, target: "holdfast"},
		{name: "usr/local/bin/" + entrypoint, mode: 0o777, target: "/bin/holdfast"},
		{name: "etc/passwd", mode: 0o644, content: fmt.Appendf(nil, "root:x:0:0::/:/sbin/nologin\nconsul:x:%d:%d::/consul:/sbin/nologin\n", uid, gid)},
		{name: "etc/group", mode: 0o644, content: fmt.Appendf(nil, "root:x:0:\nconsul:x:%d:\n", gid)},
		{name: "etc/nsswitch.conf", mode: 0o644, content: []byte("hosts: files dns\n")},
		{name: "etc/ssl/certs/ca-certificates.crt", mode: 0o644, content: publicCAs()},
		{name: "tmp/", mode: 0o1777},
		// A new volume gets the owner and the mode of its mount point.
		{name: "consul/", mode: 0o755, owned: true},
		{name: "consul/config/", mode: 0o755, owned: true},
		{name: "consul/data/", mode: 0o755, owned: true},
		{name: "consul/side/", mode: 0o755, owned: true},
		{name: "consul/ca/", mode: 0o700, owned: true},
		{name: "consul/certs/", mode: 0o700, owned: true},
	}...)
	for _, path := range r.documents {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		all = append(all, entry{name: "usr/share/doc/holdfast/" + filepath.Base(path), mode: 0o644, content: text})
	}
	return all, nil
}

// publicCAs returns Mozilla's root certificates, at the version in go.mod. It omits those that Mozilla trusts only under a
// condition, which a PEM file cannot express.
func publicCAs() []byte {
	text := []byte("The root certificates of Mozilla's NSS, under the MPL-2.0, from golang.org/x/crypto/x509roots/fallback.\n")
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return text
}
