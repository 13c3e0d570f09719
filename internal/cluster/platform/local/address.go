// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package local

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/fnv"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

const maxNetwork = 254

var (
	errPort     = errors.New("the port is in use")
	errAllPorts = errors.New("the port is in use on all addresses")
	errTooMany  = errors.New("a network has 254 addresses")
	errNetworks = errors.New("no 127.0.x.0 network has the ports free")
)

func address(network, host int) string { return fmt.Sprintf("127.0.%d.%d", network, host) }

// free returns an error if the node cannot listen on addr at the given ports.
type free func(node string, addr netip.Addr, ports agentapi.Ports) error

// assign returns a copy of rec in which every node has an address, assigned in name order. It uses the record's network
// if one is set, and otherwise the first candidate on which the ports of all nodes are free.
func assign(rec *record, candidates []int, free free) (*record, error) {
	if rec.Network != 0 {
		candidates = []int{rec.Network}
	}
	first := &problem.Cause{What: "no addresses can be assigned to the nodes", Next: "Destroy clusters on this machine that are no longer needed."}
	for _, x := range candidates {
		next, err := assignOn(rec, x, free)
		if err == nil {
			return next, nil
		}
		if len(candidates) == 1 || errors.Is(err, errTooMany) || errors.Is(err, errAllPorts) {
			return nil, err // another network would not help
		}
		if why, ok := errors.AsType[*problem.Cause](err); ok && first.Err == nil {
			first = &problem.Cause{What: why.What, Err: why.Err, Next: why.Next}
		}
	}
	first.Err = errors.Join(errNetworks, first.Err)
	return nil, first
}

func assignOn(rec *record, network int, free free) (*record, error) {
	rec = rec.clone()
	taken := map[string]bool{}
	for _, n := range rec.Nodes {
		taken[n.Address] = true
	}
	host := 1
	for _, n := range rec.names() {
		node := rec.Nodes[n.Name]
		if node.Address == "" {
			for taken[address(network, host)] {
				host++
			}
			if host > 254 {
				return nil, &problem.Cause{What: "the cluster has too many nodes for one machine", Err: errTooMany, Next: "Use fewer nodes."}
			}
			node.Address = address(network, host)
			taken[node.Address] = true
			rec.Nodes[n.Name] = node
		}
		addr, err := netip.ParseAddr(node.Address)
		if err != nil {
			return nil, err
		}
		if err := free(n.Name, addr, rec.Ports); err != nil {
			return nil, fmt.Errorf("node %s: %w", n.Name, err)
		}
	}
	rec.Network = network
	return rec, nil
}

// reserve is like prepare, but also keeps other runs from choosing the record's network until release is called. The
// caller starts the agents before that, because usedNetworks finds a cluster only by its agents.
func (l *Local) reserve(rec *record, c platform.Cluster) (_ *record, release func(), _ error) {
	fixed := rec != nil || l.cfg.Network != 0
	var excluded []int
	for {
		next, err := l.prepare(rec, c, excluded...)
		if err != nil {
			return nil, nil, err
		}
		unlock, busy := lockNetwork(next.Network)
		// Another run may have started its agents and released the network since prepare listed the candidates.
		if fixed || !busy && !slices.Contains(usedNetworks(), next.Network) {
			return next, unlock, nil
		}
		unlock()
		excluded = append(excluded, next.Network)
	}
}

// lockNetwork locks a network until unlock is called or this process exits, unless another run has locked it. The lock
// is the name of an abstract Unix socket, which all users of a network namespace share, as they share its addresses.
// Where such sockets are forbidden, nothing is locked and no network is busy.
func lockNetwork(network int) (unlock func(), busy bool) {
	conn, err := net.ListenPacket("unixgram", "@holdfast-local-"+address(network, 0))
	if err != nil {
		return func() {}, errors.Is(err, unix.EADDRINUSE)
	}
	return func() { _ = conn.Close() }, false // nothing was written
}

// firstNetwork returns the network that a new cluster in dir tries first. It is a hash, so that a cluster rarely takes
// the network of one that is stopped.
func firstNetwork(dir string) int {
	h := fnv.New32a()
	_, _ = h.Write([]byte(dir)) // hash writes never fail
	return int(h.Sum32()%maxNetwork) + 1
}

// networks returns the candidate networks for a new cluster. Networks of clusters with a running agent are excluded,
// even if their engines are stopped.
func (l *Local) networks() []int {
	if l.cfg.Network != 0 {
		return []int{l.cfg.Network}
	}
	first, used := firstNetwork(l.dir), usedNetworks()
	var all []int
	for i := range maxNetwork {
		if x := (first-1+i)%maxNetwork + 1; !slices.Contains(used, x) {
			all = append(all, x)
		}
	}
	return all
}

// usedNetworks returns the networks of all clusters of this platform that have an agent running.
func usedNetworks() []int {
	lines, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		return nil
	}
	var used []int
	seen := map[string]bool{}
	for _, path := range lines {
		b, err := os.ReadFile(path)
		if err != nil {
			continue
		}
		args := strings.Split(string(b), "\x00")
		if len(args) < 4 || args[1] != roleAgent || args[2] != "-dir" {
			continue
		}
		dir := filepath.Dir(filepath.Dir(args[3]))
		if seen[dir] {
			continue
		}
		seen[dir] = true
		if b, err := os.ReadFile(filepath.Join(dir, "cluster.json")); err == nil {
			if rec, err := decodeRecord(b); err == nil {
				used = append(used, rec.Network)
			}
		}
	}
	return used
}

// portsFree returns an error for the first of a node's ports on which a process outside this cluster listens. The error
// names the process.
func (l *Local) portsFree(node string, addr netip.Addr, ports agentapi.Ports) error {
	for _, port := range []int{ports.Server, ports.HTTP} {
		at := netip.AddrPortFrom(addr, uint16(port))
		until := time.Now().Add(ownerWait)
		for {
			last := time.Now().After(until) // read the clock before the attempt, which is slow on a busy machine
			told, err := l.portFree(node, at)
			if err == nil {
				break
			}
			if told || last {
				return err
			}
			time.Sleep(ownerWait / 50)
		}
	}
	return nil
}

// ownerWait is how long a busy port with no visible owner is retried. The owner may have exited between the two checks,
// for example a restarting engine.
const ownerWait = 2 * time.Second

// portFree checks one port. The first result is true if the outcome is final, because the owner is known or irrelevant.
func (l *Local) portFree(node string, at netip.AddrPort) (told bool, err error) {
	ln, err := net.Listen("tcp", at.String())
	if err == nil {
		return true, ln.Close()
	}
	if !errors.Is(err, unix.EADDRINUSE) {
		return true, &problem.Cause{What: fmt.Sprintf("a node cannot listen on %s", at), Err: err, Next: "Configure other ports."}
	}
	inodes, everywhere := listeners(at)
	pid, name := owner(inodes)
	ours, err := l.listens(node, pid)
	if err != nil || ours {
		return true, err
	}
	who := fmt.Sprintf("by an unknown process (run ss -ltnp sport = %d as root to find it)", at.Port())
	if pid != 0 {
		who = fmt.Sprintf("by pid %d (%s)", pid, name)
	}
	reason := errPort
	if everywhere {
		reason = errAllPorts
	}
	return commandLine(pid) != "", &problem.Cause{What: fmt.Sprintf("a node cannot listen on %s", at), Err: fmt.Errorf("%w, %s", reason, who),
		Next: "Stop that process, or configure other ports."}
}

// listens reports whether pid is an engine of this cluster. If pid is 0 (unknown), the owner may be the node's own
// engine, killed but blocked on its disk. Such a process keeps its sockets, but /proc no longer lists its files.
func (l *Local) listens(node string, pid int) (bool, error) {
	all, err := l.processes()
	return slices.ContainsFunc(all, func(p process) bool {
		return p.role == roleEngine && (p.PID == pid || pid == 0 && p.node == node && p.exe == "")
	}), err
}

// owner returns the process that holds one of the sockets, or 0 if it cannot be determined.
func owner(inodes map[string]bool) (pid int, name string) {
	if len(inodes) == 0 {
		return 0, ""
	}
	fds, err := filepath.Glob("/proc/[0-9]*/fd/[0-9]*")
	if err != nil {
		return 0, ""
	}
	for _, fd := range fds {
		link, err := os.Readlink(fd)
		if err != nil {
			continue
		}
		inode, ok := strings.CutPrefix(link, "socket:[")
		if !ok || !inodes[strings.TrimSuffix(inode, "]")] {
			continue
		}
		proc := filepath.Dir(filepath.Dir(fd))
		pid, err := strconv.Atoi(filepath.Base(proc))
		if err != nil {
			continue
		}
		return pid, commandName(pid)
	}
	return 0, ""
}

// commandLine returns a process's command line, or "" if the process is exiting or has exited.
func commandLine(pid int) string {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	if err != nil {
		return ""
	}
	return string(b)
}

func commandName(pid int) string {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid))
	if err != nil {
		return "?"
	}
	return strings.TrimSpace(string(b))
}

// listeners returns the inodes of the sockets that listen on at, and whether any of them is bound to the wildcard
// address.
func listeners(at netip.AddrPort) (found map[string]bool, everywhere bool) {
	found = map[string]bool{}
	for _, path := range []string{"/proc/self/net/tcp", "/proc/self/net/tcp6"} {
		f, err := os.Open(path)
		if err != nil {
			continue // IPv6 may be disabled
		}
		lines := bufio.NewScanner(f)
		for lines.Scan() {
			local, inode, ok := parseSocket(lines.Text())
			if ok && local.Port() == at.Port() && (local.Addr() == at.Addr() || local.Addr().IsUnspecified()) {
				found[inode] = true
				everywhere = everywhere || local.Addr().IsUnspecified()
			}
		}
		_ = f.Close() // read-only
	}
	return found, everywhere
}

// parseSocket reads a line of /proc/net/tcp or tcp6 (proc(5)) and returns the
// address of a listening socket:
//
//	sl  local_address rem_address   st tx_queue:rx_queue tr:tm->when retrnsmt uid timeout inode
//	 0: 0100007F:1F90 00000000:0000 0A 00000000:00000000 00:00000000 00000000   0       0 12345 …
//
// The address is in hexadecimal, each four bytes in the machine's order; 0A is LISTEN.
func parseSocket(line string) (local netip.AddrPort, inode string, ok bool) {
	f := strings.Fields(line)
	if len(f) < 10 || f[3] != "0A" {
		return netip.AddrPort{}, "", false
	}
	host, port, ok := strings.Cut(f[1], ":")
	b, err := hex.DecodeString(host)
	p, perr := strconv.ParseUint(port, 16, 16)
	if !ok || err != nil || perr != nil || len(b)%4 != 0 {
		return netip.AddrPort{}, "", false
	}
	for i := 0; i < len(b); i += 4 {
		binary.NativeEndian.PutUint32(b[i:], binary.BigEndian.Uint32(b[i:]))
	}
	a, ok := netip.AddrFromSlice(b)
	return netip.AddrPortFrom(a.Unmap(), uint16(p)), f[9], ok
}
