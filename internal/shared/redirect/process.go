// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package redirect

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// A Process is a local client. Its arguments are left out, because they may contain a token.
type Process struct {
	PID  int    `json:"pid"`
	Name string `json:"name"`
}

// describe returns the connections whose server's ends are given, and looks for their clients among all sockets.
func describe(servers, all []socket) []Connection {
	connections := []Connection{}
	if len(servers) == 0 {
		return connections
	}
	inodes := map[netip.AddrPort]uint32{}
	for _, s := range all {
		inodes[s.local] = s.inode
	}
	owners := socketOwners()
	for _, s := range servers {
		owner := owners.of(inodes[s.remote])
		connections = append(connections, Connection{Client: s.remote, Server: s.local, Process: owner})
	}
	return connections
}

// fileOwners has a process for each target of a file descriptor.
type fileOwners map[string]Process

// of returns the process that has a socket, or the zero value.
func (o fileOwners) of(inode uint32) Process { return o[fmt.Sprintf("socket:[%d]", inode)] }

// socketOwners ignores errors, because processes come and go.
func socketOwners() fileOwners {
	owners := fileOwners{}
	dirs, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range dirs {
		pid, _ := strconv.Atoi(filepath.Base(dir))
		name, _ := os.ReadFile(filepath.Join(dir, "comm"))
		descriptors, _ := filepath.Glob(filepath.Join(dir, "fd", "*"))
		for _, descriptor := range descriptors {
			if target, err := os.Readlink(descriptor); err == nil {
				owners[target] = Process{PID: pid, Name: strings.TrimSpace(string(name))}
			}
		}
	}
	return owners
}
