// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package sshhost operates a machine over SSH. It runs commands, optionally as root, installs files, collects facts,
// and connects to addresses and Unix sockets from the machine. Package internal/cluster/platform/ssh is built on it.
//
// A Host has one connection, which is opened on first use and reopened after it breaks. Idempotent operations are then
// retried. Others fail with ErrConnectionLost, because their outcome is unknown. Hosts that share Tunnels take turns.
//
// Locally, the package appends to a known_hosts file (mode 0600, synced) when it records a key on first use, and runs
// one process per connection if a ProxyCommand is set. On the remote machine, it creates these files next to an
// uploaded file NAME:
//
//	NAME.previous                       the previous version of NAME
//	.NAME.<hash>.<attempt>.part         an interrupted upload, which the next one resumes
//	.NAME.<attempt>.previous            a temporary name for NAME.previous
//	.NAME.unsynced                      an empty mark that the rename to NAME may not be durable
//
// It guarantees the following:
//
//   - A machine whose host key differs from the pinned one receives no key and no command, and is not retried unless
//     HostKey.Again is set.
//   - NAME is always the complete old or the complete new file, even if the connection or the machine fails. Of two
//     concurrent uploads, one wins.
//   - No script waits for a file system that it does not write to.
//   - Secrets never appear in argument lists or errors.
//   - A peer that disappears silently is detected within Keepalive.Dead.
//
// Host keys are verified, and client keys chosen, as OpenSSH's client does with the same files. Tests compare the two.
//
// The machine needs an OpenSSH server, a login shell with POSIX quoting (sh, bash, dash, ksh, zsh), a POSIX shell as
// /bin/sh, and the coreutils of GNU or uutils. SFTP is not used: installing as root needs a shell for sudo anyway, and SFTP version 3
// cannot hash a file, sync a file or report free space.
//
// sshd forwards Unix sockets (direct-streamlocal@openssh.com) with the user's permissions. If those are insufficient,
// Config.Bridge names a remote command that runs as root and connects its standard input and output to the socket, such
// as socat or holdfast agent connect.
//
// The package cannot kill a command that runs as root, because sshd does not signal it; Command.Timeout has the machine
// kill it instead. Only Shell allocates a terminal. The package does not respond to password prompts, read
// ssh_config or copy directories.
package sshhost
