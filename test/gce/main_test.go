// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

// Package gce applies examples/gce with a real terraform binary, as users do, and injects faults into machines, disks
// and the network. By default the project is emulated and strict (see emulator.Strict), and its machines are containers
// with a full Debian system, which requires root.
//
// If HOLDFAST_ACC_GCE_PROJECT is set, the tests use that real project with Application Default Credentials. This mode has
// not been run yet. The suite gce-project runs it, which costs money, and TestSweep removes the leftovers of a killed run.
//
// # Running the tests
//
// The suite gce applies examples/gce to an emulator that validates requests against Google's API description, in a strict
// project. The suite gce-faults kills a recovery at each step. "make run-gce", "make plan-gce" and "make stop-gce" manage
// such a cluster interactively, from outside its network.
//
// The suite terraform-modules validates the modules for Compute Engine, AWS and Azure against the clouds' providers, and
// runs terraform test with mocks. It needs no credentials. terraform init installs the providers into bin/providers, unless
// PROVIDER_DIR names a directory that contains them. If it cannot, micromamba installs them from conda-forge.
// modules.TestProviderRequirements allows only lower bounds for other providers, and no registry host, in all of examples.
// modules.TestAttributes fails if a module neither passes an attribute of holdfast_cluster through nor lists it in its
// README, and gce.TestModule applies the first module's Holdfast resources to the emulator.
// modules.TestNetworkBesideTheModule runs Google's real provider against the emulator, because mocks cannot tell what a
// change replaces. It covers the balancer's address and groups; the emulator has no backend services or forwarding rules.
package gce

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/containers"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/gcloud"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/guests"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/world"
	"github.com/holdfastdb/terraform-provider-holdfast/test/vm"
)

// projectVariable is the environment variable that selects a real project.
const projectVariable = "HOLDFAST_ACC_GCE_PROJECT"

// here is the environment in which emulated machines run. If it is unavailable, it is nil and missing holds the reason.
var (
	here    *world.World
	missing error
)

func TestMain(m *testing.M) {
	gcloud.RunIfInvoked()
	if len(os.Args) == 3 && os.Args[1] == relayArgument {
		os.Exit(relay(os.Args[2]))
	}
	os.Exit(run(m))
}

func run(m *testing.M) int {
	flag.Parse()
	if os.Getenv(projectVariable) != "" {
		return m.Run()
	}
	if !world.Inside() {
		code, err := 1, containers.Prepare(context.Background())
		if err == nil && *withGuests {
			err = guests.Prepare(context.Background())
		}
		if err == nil {
			code, err = world.Enter(context.Background(), nil)
		}
		if errors.Is(err, world.ErrMissing) || errors.Is(err, vm.ErrMissing) {
			missing = err
			return m.Run() // the tests skip themselves
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
		return code
	}
	var err error
	if here, err = world.Open(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	code := m.Run()
	if err := here.Close(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return code
}
