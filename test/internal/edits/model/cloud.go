// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"context"
	"encoding/base64"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/edits"
)

const (
	clusterName = "orders"
	// prefix precedes a node's name in those of its instance and disks.
	prefix = clusterName + "-"
	// operator is the address from which Terraform connects.
	operator = "10.200.0.1"
)

func (w *World) startCloud() {
	enforce := func(n emulator.Network) error {
		w.change(func() {
			w.firewall = &n
			w.acted()
		})
		return nil
	}
	var err error
	w.cloud, err = emulator.New(emulator.Established(emulator.Config{Machines: instances{w: w}, ServiceAccounts: edits.Accounts, Delay: operationTime, Enforce: enforce}))
	w.must(err)
	w.t.Cleanup(w.cloud.Close)
}

// admits reports whether the firewall lets an instance or an address connect to m.
func (m *machine) admits(from string, port int) bool {
	return m.w.firewall == nil || m.w.openRule || m.w.firewall.Reaches(from, prefix+m.node, "tcp", port)
}

// AdmitAll stands for a firewall rule of the user's own that admits all traffic.
func (w *World) AdmitAll() {
	w.change(func() { w.openRule = true })
}

// LeaveNetwork moves Terraform to a place from which it reaches only external addresses.
func (w *World) LeaveNetwork() {
	w.change(func() { w.outside = true })
}

// instances implements emulator.Machines.
type instances struct {
	emulator.None
	w *World
}

func (is instances) Start(_ context.Context, i emulator.Machine) error {
	node := strings.TrimPrefix(i.Name, prefix)
	var m *machine
	is.w.change(func() {
		m = is.w.machines[node]
		if m == nil {
			m = is.w.newMachine(node, i.Interfaces[0].Address)
		}
		m.external = i.Interfaces[0].External
		m.sshKeys = i.Metadata["ssh-keys"]
		m.powerOn()
	})
	key := m.hostKey.PublicKey()
	i.Guest.SetAttribute("hostkeys", key.Type(), base64.StdEncoding.EncodeToString(key.Marshal()))
	return nil
}

func (is instances) Stop(_ context.Context, i emulator.Machine) error {
	return is.disrupt(i, edits.MachineStopped, (*machine).powerOff)
}

func (is instances) Reset(_ context.Context, i emulator.Machine) error {
	return is.disrupt(i, edits.MachineStopped, (*machine).reboot)
}

func (is instances) Delete(_ context.Context, i emulator.Machine) error {
	return is.disrupt(i, edits.MachineDeleted, (*machine).delete)
}

func (is instances) disrupt(i emulator.Machine, kind edits.Kind, do func(*machine)) error {
	is.w.change(func() {
		m := is.w.machines[strings.TrimPrefix(i.Name, prefix)]
		if m.spec != nil || m.disk() != nil { // otherwise its node has never run
			is.w.disrupted(m.node, kind)
		}
		do(m)
	})
	return nil
}

func (is instances) SetMetadata(_ context.Context, i emulator.Machine) error {
	is.w.change(func() { is.w.machines[strings.TrimPrefix(i.Name, prefix)].sshKeys = i.Metadata["ssh-keys"] })
	return nil
}

func (is instances) SetExternal(_ context.Context, i emulator.Machine) error {
	is.w.change(func() { is.w.machines[strings.TrimPrefix(i.Name, prefix)].external = i.Interfaces[0].External })
	return nil
}

// CreateDisk also checks that a new data disk has the configured type.
func (is instances) CreateDisk(ctx context.Context, d emulator.Disk) error {
	unwanted := "pd-ssd"
	if is.w.terraform.config.Store()["disk.type"] == "ssd" {
		unwanted = "pd-balanced"
	}
	if strings.HasSuffix(d.Name, "-data-1") && d.Type == unwanted {
		is.w.t.Errorf("rule 5: the new disk %s is a %s", d.Name, d.Type)
	}
	return is.ResizeDisk(ctx, d, nil)
}

func (is instances) ResizeDisk(_ context.Context, d emulator.Disk, _ *emulator.Machine) error {
	is.w.change(func() { is.w.volumes[d.Name] = d })
	return nil
}

func (is instances) DeleteDisk(_ context.Context, d emulator.Disk) error {
	node, isData := strings.CutSuffix(strings.TrimPrefix(d.Name, prefix), "-data-1")
	if isData {
		is.w.change(func() { is.w.erase(node) })
	}
	return nil
}
