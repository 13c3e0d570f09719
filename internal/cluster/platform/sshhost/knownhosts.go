// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"
)

// OpenSSH's default files: the user's in ~/.ssh, and the system-wide ones.
var (
	userKnownHosts   = []string{"known_hosts", "known_hosts2"}
	systemKnownHosts = []string{"/etc/ssh/ssh_known_hosts", "/etc/ssh/ssh_known_hosts2"}
)

// DefaultKnownHosts returns those of OpenSSH's default known_hosts files that exist. If record is set, the user's file
// comes first even if it does not exist yet.
func DefaultKnownHosts(record bool) []string {
	var files []string
	if home, err := os.UserHomeDir(); err == nil {
		for _, name := range userKnownHosts {
			files = append(files, filepath.Join(home, ".ssh", name))
		}
	}
	own := len(files)
	files = append(files, systemKnownHosts...)
	i := -1
	return slices.DeleteFunc(files, func(file string) bool {
		i++
		_, err := os.Stat(file)
		if record && err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
			return false // without the keys in this file, a changed key would be recorded as a new one
		}
		return err != nil && (!record || i > 0 || own == 0)
	})
}

// KnownHosts parses a file name, or a space-separated list as in OpenSSH's UserKnownHostsFile. Empty text selects
// OpenSSH's defaults.
func KnownHosts(text string, record bool) []string {
	if strings.TrimSpace(text) == "" {
		return DefaultKnownHosts(record)
	}
	names := strings.Fields(text)
	if file, err := expandHome(text); err == nil && len(names) > 1 {
		if _, err := os.Stat(file); err == nil {
			return []string{text} // one file whose name contains a space
		}
	}
	if len(names) > 1 {
		return names
	}
	return []string{text}
}

// record appends a key to a known_hosts file. It uses a single write, because other processes may append concurrently.
// If a crash left the last line unterminated, a newline is added first.
func record(file, target string, key ssh.PublicKey) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("%w: the key of %s is not recorded: %w", ErrKnownHosts, target, err)
		}
	}()
	if file, err = expandHome(file); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(file, os.O_RDWR|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	line := knownhosts.Line([]string{target}, key) + "\n"
	if size, err := f.Seek(0, io.SeekEnd); err == nil && size > 0 {
		last := make([]byte, 1)
		if _, err := f.ReadAt(last, size-1); err == nil && last[0] != '\n' {
			line = "\n" + line
		}
	}
	if _, err = f.WriteString(line); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	return syncDirectory(filepath.Dir(file))
}

func syncDirectory(path string) error {
	if runtime.GOOS == "windows" {
		return nil // directories cannot be synced there
	}
	d, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

func expandHome(path string) (string, error) {
	rest, ok := strings.CutPrefix(path, "~/")
	if !ok {
		return path, nil
	}
	home, err := os.UserHomeDir()
	return filepath.Join(home, rest), err
}
