// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package vm creates test machines: QEMU guests that run Debian with systemd. They test behavior that needs a whole
// machine, such as hot-plugging and growing several kinds of disks, systemd units and cgroups, and power cuts.
//
// Build creates the image from Debian's packages with mmdebstrap, once per recipe, and caches it. An image consists of
// a root file system, a kernel and an initrd. Building requires root. Start creates a machine from an image, with an
// overlay on the root file system, sparse files as data disks and its own SSH keys. It returns when the guest is
// reachable over SSH on a loopback port. A Network connects machines through a hub in the test process, which can
// partition them. With Config.Cloud, the machine is a Compute Engine guest instead: the emulator provides its network
// interface, metadata server and disks, and it is reached like a real instance.
//
// # The tests
//
// TestMachine tests the machines themselves, TestFailover an engine on one machine, and TestMachineAgent the agent
// without Terraform. TestCluster is the end-to-end test. It applies examples/ssh to three machines, using the terraform
// in $TF_ACC_TERRAFORM_PATH and the provider next to $HOLDFAST_BINARY, injects machine faults, and destroys the
// cluster. Its subtests can run individually: -run 'TestCluster/reboot' creates the cluster, reboots one machine and
// destroys the cluster. After a failure, the test logs the machines' journals and consoles, and terraform's progress.
// Package walkthrough contains the two scripts from CockroachDB's walkthrough of WAL failover.
//
// # On disk
//
//	$HOLDFAST_VM_CACHE or the user's cache directory, holdfast-vm/
//	  <hash of the recipe>/{root.img,vmlinuz,initrd.img,packages}
//	$TMPDIR/holdfast-vm-…/         one per machine, removed by Close
//	  lock, root.qcow2, initrd.img, console.log, one .disk per data disk
//
// # Guarantees
//
// A cached image is always complete, because it is built in a temporary directory and then renamed. Nothing outlives
// the test: QEMU is killed when the process that started it exits, no loop device, mount, interface or address of the
// host is used, and the next Start removes what a killed test left in $TMPDIR. Each machine has its own keys, stored in
// files that only their owner can read. The guest can reach only its Network. Errors include the last lines of the
// guest's console.
//
// # Limitations
//
// A power cut loses the guest's memory, but nothing that has reached its disks, so disks that ignore flushes are not
// simulated. An attached NVMe disk cannot grow, because QEMU 7.2 does not support that. A guest waits 30 s for a
// missing disk instead of systemd's default of 90 s.
//
// # Running the tests
//
// The suite vm tests disk discovery, hot-plugging, growth, stalls and power failures in QEMU guests, and runs holdfast
// provision and examples/ssh on them. It takes an hour on two cores without KVM (HOLDFAST_VM_ACCEL=kvm). The first run
// caches a 450 MB image. On two slow cores, three emulated engines cannot keep a leader, so TestCluster needs KVM or
// more cores there.
//
//	make test-long SUITE=vm ARGS="-v -run Cluster/reboot"                 # selected tests
//	make test-long SUITE=vm ARGS="-short -run 'MachineAgent|Failover'"    # provisioning, foreign disks, a reboot and a disk stall
//	make test-long SUITE=gce-vm                                           # examples/gce on QEMU guests
//
// The release tier includes both suites. Also run them after a change to provisioning or disks.
package vm
