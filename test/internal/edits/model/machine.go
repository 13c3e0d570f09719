// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"bytes"
	"crypto/sha256"
	"debug/elf"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/edits"
)

// A machine is an instance with its boot disk.
type machine struct {
	w                 *World
	id, node, address string
	external          string        // its external address, if it has one
	origin            edits.Machine // unless Holdfast has created it
	ofPool            bool          // no other provider deletes it
	hostKey           ssh.Signer
	api               http.Handler // of its agent
	sshKeys           string       // the metadata on Compute Engine
	files
	memory
}

// files is what Holdfast keeps on a boot disk.
type files struct {
	record   []byte // node.json
	rebooted string
	// binary is the checksum of the uploaded binary, and agent that of the agent's service.
	binary, agent string
	spec          *agentapi.Spec
	pki           agentapi.PKI
	lease         agentapi.Applying
	steps         map[string]stepRecord
	placed        bool // the node has converged once
	stopped       bool // the engine was stopped on request
}

// memory is what a machine loses with its power.
type memory struct {
	boot         string // the boot ID; empty without power
	upAt         time.Time
	killed       bool
	lockedOut    bool // by World.LockOut
	disconnected bool // by edits.Disconnect
	connections  []io.Closer
	leaseHeard   time.Time
	script       *script
	engine       *engine
}

// A disk is a data disk with a store. A blank one is nil.
type disk struct {
	id      string // of its server
	node    string
	cluster agentapi.Cluster
	backend string
	ca      agentapi.PKI
	index   uint64 // the last entry of its log
	removed bool   // its server was removed from the raft configuration
}

func (w *World) newMachine(node, address string) *machine {
	m := &machine{w: w, id: w.newID(), node: node, address: address}
	m.hostKey, _ = ssh.NewSignerFromKey(keyOf(m.id)) // the type is supported
	w.machines[node] = m
	return m
}

func (w *World) sorted() (all []*machine) {
	for _, node := range slices.Sorted(maps.Keys(w.machines)) {
		all = append(all, w.machines[node])
	}
	return all
}

func (m *machine) up() bool { return m.boot != "" && !time.Now().Before(m.upAt) }

func (m *machine) disk() *disk { return m.w.disks[m.node] }

func (m *machine) powerOn() {
	at := time.Now().Add(bootTime)
	m.memory = memory{boot: m.w.newID(), upAt: at, leaseHeard: at}
}

func (m *machine) powerOff() {
	for _, c := range m.connections {
		_ = c.Close() // a pipe
	}
	m.memory = memory{}
}

func (m *machine) delete() {
	m.powerOff()
	delete(m.w.machines, m.node)
}

// provide creates the machines of c that Holdfast does not. In the shape Foreign, it first deletes those that c lacks.
func (w *World) provide(c edits.Config) {
	for _, m := range w.sorted() {
		n, stays := c.Nodes[m.node]
		if c.Shape != edits.Foreign || m.ofPool || (stays && n.Machine == m.origin) {
			continue
		}
		w.log("%s: another provider deletes the machine", m.node)
		m.delete()
		if !stays {
			delete(w.disks, m.node)
		}
	}
	w.create(c)
}

// create creates the missing machines of a cluster or a pool.
func (w *World) create(c edits.Config) {
	for _, node := range c.Names() {
		if w.machines[node] == nil {
			m := w.newMachine(node, c.Nodes[node].Machine.Address())
			m.origin = c.Nodes[node].Machine
			m.ofPool = c.Nodes[node].Role == edits.Pooled
			m.powerOn()
		}
	}
}

// binaryFile returns the path of a file that the provider recognizes as a holdfast binary.
func (w *World) binaryFile(number int) string {
	header := elf.Header64{Machine: uint16(elf.EM_X86_64), Version: uint32(elf.EV_CURRENT)}
	copy(header.Ident[:], elf.ELFMAG+"\x02\x01\x01") // 64 bits, little-endian, version 1
	var content bytes.Buffer
	w.must(binary.Write(&content, binary.LittleEndian, header))
	fmt.Fprintf(&content, "holdfast-supports: level=%d revision=%d;", build.Own().Level, build.Current)
	fmt.Fprintf(&content, "holdfast-version:%s;", edits.Version(number))
	path := filepath.Join(w.dir, "holdfast")
	w.must(os.WriteFile(path, content.Bytes(), 0o700)) // it must be executable
	w.change(func() { w.builds[fmt.Sprintf("%x", sha256.Sum256(content.Bytes()))] = content.Bytes() })
	return path
}

func (w *World) version(sum string) string { return build.VersionIn(w.builds[sum]) }

func (m *machine) reboot() {
	m.powerOff()
	m.powerOn()
}

// erase destroys the data of a node.
func (w *World) erase(node string) {
	w.disrupted(node, edits.Removed)
	delete(w.disks, node)
}
