// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package build

import (
	"bufio"
	"bytes"
	"debug/buildinfo"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

// Support is what a holdfast binary can serve.
type Support struct {
	// Level is the newest format level that its engine reads.
	Level   uint64
	Release Release
}

// TooOld reports whether the binary can neither run beside this one nor read what this one has written.
func (s Support) TooOld() bool { return s.Release < Previous || s.Level < formatlevel.Floor }

const declarationPrefix = "holdfast-supports:"

// declaration is found in the file of every binary that links Own. That works for any architecture, and does not depend
// on linker flags. It is a variable because the compiler may turn a short constant into instructions. Other releases parse
// it, so "revision" remains the name of the Release, and new fields go before the semicolon.
var declaration = declarationPrefix + " level=" + levelDigits + " revision=" + releaseDigits + ";"

// longestDeclaration is how much of a declaration is parsed.
const longestDeclaration = 128

// The two digits of the latest level and release. They must be constants, so that the file contains the declaration.
const (
	levelDigits   = string(rune('0'+formatlevel.Latest/10)) + string(rune('0'+formatlevel.Latest%10))
	releaseDigits = string(rune('0'+Current/10)) + string(rune('0'+Current%10))
)

// Own returns what this program supports.
func Own() Support {
	s, _ := declared([]byte(declaration))
	return s
}

const module = "github.com/holdfastdb/terraform-provider-holdfast/"

// ErrUnrecognized is returned by Inspect for any other file, such as a script or a compressed binary.
var ErrUnrecognized = errors.New("it is not an uncompressed holdfast binary")

// Inspect returns what the binary at path supports, without running it. A holdfast binary without a declaration has the zero
// Support, which is too old.
func Inspect(path string) (Support, error) {
	f, err := os.Open(path)
	if err != nil {
		return Support{}, err
	}
	defer func() { _ = f.Close() }() // it was only read
	s, found, err := scan(f)
	if found || err != nil {
		return s, err
	}
	info, err := buildinfo.Read(f)
	if err == nil && (info.Path == module+"cmd/holdfast" || info.Path == module+"hostagent") {
		return Support{}, nil
	}
	return Support{}, fmt.Errorf("%s: %w", path, ErrUnrecognized)
}

// scanWindow is how much of a binary is in memory at a time. An agent inspects binaries, and has little memory.
const scanWindow = 256 << 10

// scan finds the declaration in a binary. Its windows overlap, so that one of them has the whole declaration.
func scan(binary io.Reader) (s Support, found bool, err error) {
	r := bufio.NewReaderSize(binary, scanWindow)
	for {
		window, err := r.Peek(scanWindow)
		if s, found := declared(window); found {
			return s, true, nil
		}
		if errors.Is(err, io.EOF) {
			return Support{}, false, nil
		}
		if err != nil {
			return Support{}, false, err
		}
		_, _ = r.Discard(scanWindow - longestDeclaration) // these bytes are buffered
	}
}

// declared returns the first complete declaration in content.
func declared(content []byte) (s Support, found bool) {
	for {
		if _, content, found = bytes.Cut(content, []byte(declarationPrefix)); !found {
			return Support{}, false
		}
		fields, _, complete := bytes.Cut(content[:min(len(content), longestDeclaration-len(declarationPrefix))], []byte(";"))
		if _, err := fmt.Sscanf(string(fields), " level=%d revision=%d", &s.Level, &s.Release); err == nil && complete {
			return s, true
		}
	}
}
