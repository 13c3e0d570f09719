// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config/file"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/manage"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

const clusterHelp = `Manage a cluster with plan and apply, without Terraform. The file, in HCL or JSON, has the
attributes of the holdfast_cluster resource, with the same names, nesting and defaults:

    name  = "orders"
    local = { directory = "orders" }        # or ssh = { user = "ops" }, and an address per node
    nodes = { a = {}, b = {}, c = {} }

Variables and expressions are not supported. A relative directory is resolved from the file's
location. Clusters on Compute Engine require Terraform.

There is no state file: the state is read from the machines. You can adopt a cluster that Terraform
created, and return it to Terraform later.

  $ holdfast cluster plan cluster.hcl
  $ holdfast cluster apply cluster.hcl`

// fileOptions holds the flags and environment shared by the commands that take a cluster file.
type fileOptions struct {
	env    *command.Env
	access command.MachineAccess
	asJSON bool
}

func (o *fileOptions) define(env *command.Env, flags *flag.FlagSet) {
	o.env = env
	o.access.Define(flags)
	flags.BoolVar(&o.asJSON, "json", false, "print JSON")
}

// read parses the cluster file, which must be the only argument, and returns the cluster and the file's warnings. If
// the file is invalid, it prints all problems.
func (o *fileOptions) read(args []string) (*manage.Cluster, []problem.Error, error) {
	if len(args) != 1 {
		return nil, nil, command.Usage("expected one FILE, got %d", len(args))
	}
	f, err := file.Read(args[0])
	if problems, ok := errors.AsType[file.Problems](err); ok {
		for _, p := range problems {
			o.env.PrintError(problem.Error{What: args[0] + ": " + p.What, Why: p.Why, Next: p.Next})
		}
		return nil, nil, command.ExitCode(command.ExitFailed)
	}
	if err != nil {
		return nil, nil, err
	}
	c := &manage.Cluster{Want: f.Spec, Binary: f.Spec.Binary, Secrets: f.Secrets, Certificates: f.Certificates, Open: opener(&o.access), Create: f.Create, Update: f.Update, Delete: f.Delete}
	if c.Binary == "" {
		if runtime.GOOS != "linux" {
			return nil, nil, command.Refuse("the nodes cannot run this binary, which is for "+runtime.GOOS, "Set binary in the cluster file to a holdfast for Linux.")
		}
		if c.Binary, err = os.Executable(); err != nil {
			return nil, nil, fmt.Errorf("find the path of this binary: %w", err)
		}
	}
	return c, f.Cautions, nil
}

// planOf reads the cluster file and computes a plan. The file's warnings precede those of the plan.
func (o *fileOptions) planOf(ctx context.Context, args []string) (*manage.Cluster, *manage.Plan, error) {
	c, cautions, err := o.read(args)
	if err != nil {
		return nil, nil, err
	}
	p := c.Plan(ctx)
	p.Warnings = slices.Insert(p.Warnings, 0, cautions...)
	return c, p, nil
}
