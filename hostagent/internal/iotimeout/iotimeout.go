// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package iotimeout finds the I/O timeouts with which Linux would turn the stall of one disk into a stall of the disk
// that its log fails over to. It only reads sysfs, and changes no timeout.
//
// A request that exceeds its disk's queue/io_timeout starts the driver's recovery, which acts on the whole controller. In
// the source of Linux 6.12:
//
//   - nvme_timeout (drivers/nvme/host/pci.c) aborts the request, and resets the controller if the request times out
//     again. All namespaces wait for the reset.
//   - scsi_timeout (drivers/scsi/scsi_error.c) aborts the request. If that fails, the host adapter accepts no request for
//     any disk while scsi_eh_ready_devs resets the device, the target, the bus and finally the adapter.
//   - virtio_scsi and storvsc (Hyper-V) restart the timer instead, and virtio_blk has no timeout.
//
// Multipath devices and redundant md arrays are not examined, because their timeouts are what moves a request to another
// path or disk. Neither is NVMe over a network, where the recovery is a new connection.
package iotimeout

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/shell"
)

// enough is the shortest timeout that is not reported. A server that the quorum needs can serve from its side disk for
// hours.
const enough = 24 * time.Hour

// A Pair has the disks below a store, and those below the directory that its log fails over to.
type Pair struct{ Data, Side []Disk }

// Problems returns one problem about all disks whose timeout would reset the controller of the other half of their pair,
// or nothing.
func Problems(pairs []Pair, at time.Time) []agentapi.Problem {
	var reasons []string
	var short []Disk
	for _, p := range pairs {
		for _, d := range slices.Concat(endangering(p.Data, p.Side), endangering(p.Side, p.Data)) {
			if !slices.Contains(short, d) {
				short = append(short, d)
				reasons = append(reasons, fmt.Sprintf("%s on %s times out after %v", d.Name, d.Controller, d.Timeout))
			}
		}
	}
	if len(short) == 0 {
		return nil
	}
	return []agentapi.Problem{{
		Kind: string(health.IOTimeout), At: at, Beside: true,
		What: "a long stall would make Linux reset the controller that a data disk shares with its side disk",
		Why:  strings.Join(reasons, ", "),
		Next: "Raise the timeout with a udev rule, which needs no restart. It applies to every disk of these models, so do not use it if one of " +
			"them is part of a software mirror or a multipath device. As root on the node, run `" + command(short) + "`.",
	}}
}

// endangering returns the disks whose timeout would interrupt one of the others. A disk that is among the others stalls
// them with any timeout.
func endangering(disks, others []Disk) []Disk {
	return slices.DeleteFunc(slices.Clone(disks), func(d Disk) bool {
		shared := slices.ContainsFunc(others, func(o Disk) bool { return o.Controller == d.Controller })
		return !shared || !d.timesOut() || slices.Contains(others, d)
	})
}

func (d Disk) timesOut() bool {
	waitsForever := d.Driver == "virtio_scsi" || d.Driver == "storvsc_host"
	return !waitsForever && d.Timeout > 0 && d.Timeout < enough
}

// rulesFile sorts after the rules with which cloud images set a timeout.
const rulesFile = "/etc/udev/rules.d/99-holdfast-io-timeout.rules"

// vmwareRules overrides the file with which VMware's packages set 180 seconds at every boot, after any other rule. The command
// creates it empty, and leaves an existing file alone.
const vmwareRules = "/etc/udev/rules.d/99-vmware-scsi-udev.rules"

// command returns a shell command that raises the timeout of all disks with these models, now and whenever one appears.
// It names no device, because names change at boot. Its quoted words have no spaces, at which Terraform would wrap them.
func command(disks []Disk) string {
	var rules []string
	for _, d := range disks {
		rules = append(rules, shell.Word(rule(d)))
	}
	slices.Sort(rules)
	steps := []string{`printf '%s\n' ` + strings.Join(slices.Compact(rules), " ") + " >>" + rulesFile}
	if slices.ContainsFunc(disks, func(d Disk) bool { return d.Model == "Virtual disk" || d.Model == "VMware Virtual S" }) {
		steps = append(steps, ": >>"+vmwareRules)
	}
	steps = append(steps, "udevadm control --reload", "udevadm trigger --settle --subsystem-match=block")
	return strings.Join(steps, " && ")
}

// unsafe matches what cannot be part of a pattern in a quoted rule. The device chooses its model's name.
var unsafe = lazyregexp.New(`[^A-Za-z0-9._-]+`)

func rule(d Disk) string {
	// NVMe gets the maximum, as AWS and Google recommend. The SCSI layer multiplies the value, which must not overflow.
	milliseconds := enough.Milliseconds()
	if d.Driver == driverNVMe {
		milliseconds = 1<<32 - 1
	}
	model := unsafe.ReplaceAllString(d.Model, "*")
	return fmt.Sprintf(`ACTION!="remove",ENV{DEVTYPE}=="disk",ATTRS{model}=="%s",ATTR{queue/io_timeout}="%d"`, model, milliseconds)
}
