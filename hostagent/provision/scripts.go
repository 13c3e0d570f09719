// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package provision

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/provision/upload"
)

// maxShebang is how much of a script is searched for the end of its first line.
const maxShebang = 4096

// runScripts runs the uploaded scripts of a step in order, and stops at the first that fails.
func runScripts(ctx context.Context, node string, s *Step, g runInputs, in upload.Inbox) error {
	stored, err := in.Files(s.SHA256)
	if err != nil {
		return err
	}
	if len(stored) != len(s.Shell.Scripts) {
		return upload.ErrNotUploaded
	}
	for i, file := range stored {
		if err := runScript(ctx, node, s, g, file); err != nil {
			return fmt.Errorf("%s: %w", s.Shell.Scripts[i], err)
		}
	}
	return nil
}

// runScript runs a private copy of a script in /tmp, as Packer does, so that the script can read itself and find the files
// that were uploaded next to it. The interpreter is started directly, because /tmp may be mounted with noexec.
func runScript(ctx context.Context, node string, s *Step, g runInputs, stored string) error {
	who, err := credentials(s.Shell.User)
	if err != nil {
		return err
	}
	from, err := os.Open(stored)
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }() // read only
	to, err := os.CreateTemp("", "holdfast-script-")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(to.Name()) }() // the script may have emptied /tmp
	firstLine, err := copyScript(to, from)
	if err == nil {
		err = to.Chmod(0o700)
	}
	if err == nil && who.credential != nil {
		err = to.Chown(int(who.credential.Uid), int(who.credential.Gid))
	}
	if err = errors.Join(err, to.Close()); err != nil {
		return err
	}
	interpreter := s.Shell.Interpreter
	if len(interpreter) == 0 {
		interpreter = interpreterOf(firstLine)
	}
	return runCommand(ctx, node, s, g, slices.Concat(interpreter, []string{to.Name()}), nil)
}

// copyScript copies a script, and returns its first line. If that ends as on Windows, all lines get the ending of Unix.
// Any other script stays as it is, because it may contain an archive.
func copyScript(to io.Writer, from io.Reader) (firstLine string, err error) {
	r := bufio.NewReaderSize(from, maxShebang)
	start, err := r.Peek(maxShebang)
	if err != nil && !errors.Is(err, io.EOF) {
		return "", err
	}
	firstLine, _, _ = strings.Cut(string(start), "\n")
	firstLine, fromWindows := strings.CutSuffix(firstLine, "\r")
	if !fromWindows {
		_, err = io.Copy(to, r)
		return firstLine, err
	}
	w := bufio.NewWriter(to)
	for {
		part, continues, err := r.ReadLine()
		if errors.Is(err, io.EOF) {
			return firstLine, w.Flush()
		}
		if err != nil {
			return "", err
		}
		_, _ = w.Write(part) // Flush reports a failure
		if !continues {
			_ = w.WriteByte('\n')
		}
	}
}

// interpreterOf reads the first line of a script as Linux does: after #!, a program and at most one argument.
func interpreterOf(firstLine string) []string {
	line, ok := strings.CutPrefix(firstLine, "#!")
	line = strings.TrimSpace(line)
	if !ok || line == "" {
		return []string{shellPath}
	}
	end := strings.IndexAny(line, " \t")
	if end < 0 {
		return []string{line}
	}
	return []string{line[:end], strings.TrimSpace(line[end:])}
}
