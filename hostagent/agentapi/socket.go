// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agentapi

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
)

// maxSocketPath is the capacity of sun_path without the terminating NUL.
const maxSocketPath = 107

// withShortPath calls use with a path that fits into sun_path. A longer path is replaced by /proc/self/fd/N/name, where
// N is a descriptor of its directory.
func withShortPath(path string, use func(path string) error) error {
	if len(path) <= maxSocketPath {
		return use(path)
	}
	dir, name := filepath.Split(path)
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer func() { _ = d.Close() }() // nothing was written through it
	return use(fmt.Sprintf("/proc/self/fd/%d/%s", d.Fd(), name))
}

func dialUnix(ctx context.Context, path string) (conn net.Conn, err error) {
	err = withShortPath(path, func(short string) error {
		var d net.Dialer
		conn, err = d.DialContext(ctx, "unix", short)
		return err
	})
	if err != nil {
		if op, ok := errors.AsType[*net.OpError](err); ok {
			return nil, op.Err // omit the short path, which would confuse the user
		}
		return nil, err
	}
	return conn, nil
}

// Listen creates the agent's socket at path, accessible only to its owner. It replaces a socket left by a previous
// agent, so the caller must hold the agent lock. Closing the listener does not remove the file.
func Listen(path string) (net.Listener, error) {
	if info, err := os.Lstat(path); err == nil && info.Mode().Type() != os.ModeSocket {
		return nil, fmt.Errorf("%s is not a socket, and is not replaced: %w", path, os.ErrExist)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("remove the socket of a previous agent: %w", err)
	}
	var l *net.UnixListener
	err := withShortPath(path, func(short string) error {
		var err error
		l, err = net.ListenUnix("unix", &net.UnixAddr{Name: short, Net: "unix"})
		if err != nil {
			return err
		}
		l.SetUnlinkOnClose(false) // by then, the short path may refer to another file
		return os.Chmod(short, 0o600)
	})
	if err != nil {
		if l != nil {
			_ = l.Close() // the earlier error is more useful
		}
		return nil, fmt.Errorf("listen on %s: %w", path, err)
	}
	return l, nil
}
