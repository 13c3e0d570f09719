// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Command image wraps a holdfast binary for Linux in a container image, as an archive for docker load and podman load.
//
// It needs no container engine, no base image and no network. The same inputs always produce the same bytes. The time of all
// files is SOURCE_DATE_EPOCH.
package main

import (
	"bytes"
	"cmp"
	"debug/elf"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// A recipe has all inputs of an image.
type recipe struct {
	version string
	created time.Time
	binary  string
	// debian is the directory with the unpacked packages of the variant consul. It is empty for the minimal image.
	debian string
	// archive replaces the default name of the file.
	archive string
	// documents are the paths of the licences.
	documents []string
}

func main() {
	var r recipe
	flag.StringVar(&r.version, "version", "", "`version` of the binary, which is also the image's tag")
	flag.StringVar(&r.binary, "binary", "", "`file` of holdfast for Linux")
	flag.StringVar(&r.debian, "debian", "", "`directory` with Debian's files, which selects the variant consul: see scripts/consul-image.sh")
	flag.StringVar(&r.archive, "name", "", "`name` of the archive")
	out := flag.String("out", ".", "`directory` for the archive")
	flag.Parse()
	r.documents = flag.Args()
	seconds, err := strconv.ParseInt(os.Getenv("SOURCE_DATE_EPOCH"), 10, 64)
	if err != nil || r.version == "" || r.binary == "" {
		fmt.Fprintln(os.Stderr, "usage: SOURCE_DATE_EPOCH=SECONDS image -version VERSION -binary FILE [-out DIRECTORY] LICENCE...")
		os.Exit(2)
	}
	r.created = time.Unix(seconds, 0).UTC()
	path, err := r.write(*out)
	if err != nil {
		fmt.Fprintln(os.Stderr, "Error:", err)
		os.Exit(1)
	}
	fmt.Println(path)
}

// write writes the archive into dir, and returns its path.
func (r recipe) write(dir string) (string, error) {
	architecture, err := architectureOf(r.binary)
	if err != nil {
		return "", err
	}
	image, err := r.image(architecture)
	if err != nil {
		return "", err
	}
	reference := "holdfast:" + strings.ReplaceAll(r.version, "+", "_") // a tag cannot contain a plus sign
	file := fmt.Sprintf("holdfast_%s_linux_%s", r.version, architecture)
	if r.debian != "" {
		reference += "-" + variant
		file += "_" + variant
	}
	tag, err := name.NewTag(reference)
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, cmp.Or(r.archive, file+"_image.tar"))
	return path, tarball.WriteToFile(path, tag, image)
}

func architectureOf(binary string) (string, error) {
	f, err := elf.Open(binary)
	if err != nil {
		return "", fmt.Errorf("%s is not a program for Linux: %w", binary, err)
	}
	defer f.Close()
	if f.Section(".interp") != nil {
		return "", fmt.Errorf("%s needs shared libraries, which the image lacks: build it with CGO_ENABLED=0", binary)
	}
	architecture, ok := map[elf.Machine]string{elf.EM_X86_64: "amd64", elf.EM_AARCH64: "arm64"}[f.Machine]
	if !ok {
		return "", fmt.Errorf("%s is for %v, but images exist only for amd64 and arm64", binary, f.Machine)
	}
	return architecture, nil
}

// image returns the minimal image, or the variant, which has Debian's files below the same layer.
func (r recipe) image(architecture string) (v1.Image, error) {
	own, err := r.entries()
	if err != nil {
		return nil, err
	}
	config := r.config()
	layers := [][]entry{own}
	if r.debian != "" {
		programs, err := debianEntries(os.DirFS(r.debian))
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", r.debian, err)
		}
		layers = [][]entry{programs, own}
		configureVariant(&config)
	}
	created := v1.Time{Time: r.created}
	base, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: "linux", Architecture: architecture, Created: created, RootFS: v1.RootFS{Type: "layers"}, Config: config,
	})
	if err != nil {
		return nil, err
	}
	var additions []mutate.Addendum
	for _, entries := range layers {
		layer, err := r.layer(entries)
		if err != nil {
			return nil, err
		}
		additions = append(additions, mutate.Addendum{Layer: layer, History: v1.History{Created: created, CreatedBy: "make image"}})
	}
	return mutate.Append(base, additions...)
}

func (r recipe) layer(entries []entry) (v1.Layer, error) {
	files, err := r.fileSystem(entries)
	if err != nil {
		return nil, err
	}
	return tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(files)), nil
	}, tarball.WithCompressedCaching)
}

// config follows Consul's image, except that nothing runs as root, and that there is no port for WAN gossip.
func (r recipe) config() v1.Config {
	return v1.Config{
		User:       fmt.Sprintf("%d:%d", uid, gid), // numeric, so that a runtime can verify that it is not root
		Env:        []string{"PATH=/usr/local/bin:/usr/bin:/bin"},
		Entrypoint: []string{entrypoint},
		Cmd:        []string{"agent", "-dev", "-client", "0.0.0.0"},
		Volumes:    map[string]struct{}{"/consul/data": {}},
		ExposedPorts: map[string]struct{}{
			"8300/tcp": {}, "8300/udp": {}, "8301/tcp": {}, "8301/udp": {}, "8302/tcp": {}, "8500/tcp": {}, "8600/tcp": {}, "8600/udp": {},
		},
		Labels: map[string]string{
			"org.opencontainers.image.title":    "Holdfast",
			"org.opencontainers.image.version":  r.version,
			"org.opencontainers.image.source":   "https://github.com/holdfastdb/terraform-provider-holdfast",
			"org.opencontainers.image.licenses": "MPL-2.0",
		},
	}
}
