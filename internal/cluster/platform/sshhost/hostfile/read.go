// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package hostfile parses known_hosts files as OpenSSH's client does (sshd(8), "SSH_KNOWN_HOSTS FILE FORMAT"), and
// verifies host keys against them. It neither writes files nor opens connections.
//
// golang.org/x/crypto/ssh/knownhosts is not used because it differs from OpenSSH: one unparsable line invalidates the
// whole file, a pattern without a port matches only port 22, an authority's line counts as a key of the host, and
// revoking a key for one host revokes it for all.
package hostfile

import (
	"encoding/base64"
	"errors"
	"strings"

	"golang.org/x/crypto/ssh"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// marker is the optional first word of a line, which determines the role of its key.
type marker string

const (
	own       marker = "" // a host's key
	authority marker = "@cert-authority"
	revoked   marker = "@revoked"
)

// Line is one line with a key.
type Line struct {
	File   string
	Number int
	Key    ssh.PublicKey
	marker marker
	names  string
}

// Place is the position of an unparsable line.
type Place struct {
	File   string
	Number int
}

// Lines holds the lines of one or more files, in order.
type Lines struct {
	Keys []Line
	// Damaged lists unparsable lines, which are skipped as in OpenSSH.
	Damaged []Place
}

// maxFile is the maximum file size in bytes, enough for a million machines.
const maxFile = 1 << 30

// Read parses the files. A missing file is an error.
func Read(files ...string) (Lines, error) {
	var all Lines
	for _, file := range files {
		text, err := textfile.ReadKeys(file, maxFile)
		if err != nil {
			return Lines{}, err
		}
		all.add(file, string(text))
	}
	return all, nil
}

func (l *Lines) add(file, text string) {
	number := 0
	for line := range strings.Lines(text) {
		number++
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		one, err := parse(line)
		if err != nil {
			l.Damaged = append(l.Damaged, Place{file, number})
			continue
		}
		one.File, one.Number = file, number
		l.Keys = append(l.Keys, one)
	}
}

var errLine = errors.New("it is not of the form [MARKER] NAMES TYPE KEY")

func parse(line string) (Line, error) {
	fields := strings.Fields(line)
	var l Line
	if strings.HasPrefix(fields[0], "@") {
		l.marker, fields = marker(fields[0]), fields[1:]
		if l.marker != authority && l.marker != revoked {
			return Line{}, errLine
		}
	}
	if len(fields) < 3 || strings.HasPrefix(fields[0], "@") {
		return Line{}, errLine
	}
	blob, err := base64.StdEncoding.DecodeString(fields[2])
	if err != nil {
		return Line{}, err
	}
	l.names = fields[0]
	if l.Key, err = parseKey(blob); err != nil {
		return Line{}, err
	}
	if l.Key.Type() != fields[1] {
		return Line{}, errLine
	}
	return l, nil
}
