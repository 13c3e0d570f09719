// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package catalog

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

var catalogDeregisterCommand = command.Command{
	Synopsis: "Remove an external node, service or check from the catalog",
	Usage:    "-node NODE [-service-id ID | -check-id ID] [options]",
	Help: `Removes a node with its services and checks, or one service or check, from the catalog. Sessions that
depend on them are invalidated. A node that runs an engine registers its own services again: use
holdfast services deregister on that node instead.

  $ holdfast catalog deregister -node legacy-db -service-id postgres`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		t.DefinePartition(flags)
		var d api.CatalogDeregistration
		flags.StringVar(&d.Node, "node", "", "`name` of the node (required)")
		flags.StringVar(&d.ServiceID, "service-id", "", "remove only the service with this `ID`, and its checks")
		flags.StringVar(&d.CheckID, "check-id", "", "remove only the check with this `ID`")
		approval := command.NewApproval(env, flags, command.RefuseUnattended)
		return command.WithoutArgs(func(ctx context.Context) error {
			if err := checkDeregistration(d, flags); err != nil {
				return err
			}
			return t.Perform(ctx, approval, func(ctx context.Context, c *api.Client) (command.Change, error) {
				what, err := describeDeregistration(ctx, c, d, api.Read{Partition: t.Partition})
				return command.Change{
					Question: command.Question{Effects: []string{"This removes " + what + " from the catalog."}, Text: "Deregister it?"},
					Apply: func(ctx context.Context) error {
						if err := c.Deregister(ctx, d, t.Partition); err != nil {
							return err
						}
						printable.Fprintf(env.Stdout, "Deregistered %s\n", what)
						return nil
					},
				}, err
			})
		})
	},
}

// checkDeregistration also refuses an empty ID, such as that of an unset shell variable, which would select the whole node.
func checkDeregistration(d api.CatalogDeregistration, flags *flag.FlagSet) error {
	ids := 0
	flags.Visit(func(f *flag.Flag) {
		if f.Name == "service-id" || f.Name == "check-id" {
			ids++
		}
	})
	switch {
	case d.Node == "":
		return command.Usage("-node NODE is required; `holdfast catalog nodes` lists the nodes")
	case ids > 1:
		return command.Usage("-service-id and -check-id are mutually exclusive")
	case ids == 1 && d.ServiceID+d.CheckID == "":
		return command.Usage("the ID is empty")
	}
	return nil
}

// describeDeregistration names what d removes. It fails if that does not exist.
func describeDeregistration(ctx context.Context, c *api.Client, d api.CatalogDeregistration, read api.Read) (string, error) {
	node, services, _, err := c.NodeWithServices(ctx, d.Node, read)
	if err != nil {
		return "", err
	}
	checks, _, err := c.NodeChecks(ctx, d.Node, read)
	if err != nil {
		return "", err
	}
	what := fmt.Sprintf("the node %s with %s and %s", d.Node, command.Count(len(services), "service"), command.Count(len(checks), "check"))
	missing := ""
	switch {
	case node.Node == "":
		missing = "node " + d.Node
	case d.ServiceID != "":
		what = fmt.Sprintf("the service %s of node %s", d.ServiceID, d.Node)
		if !slices.ContainsFunc(services, func(s api.NodeService) bool { return strings.EqualFold(s.ID, d.ServiceID) }) {
			missing = fmt.Sprintf("service with the ID %s on node %s", d.ServiceID, d.Node)
		}
	case d.CheckID != "":
		what = fmt.Sprintf("the check %s of node %s", d.CheckID, d.Node)
		if !slices.ContainsFunc(checks, func(h api.HealthCheck) bool { return strings.EqualFold(h.CheckID, d.CheckID) }) {
			missing = fmt.Sprintf("check with the ID %s on node %s", d.CheckID, d.Node)
		}
	}
	if missing != "" {
		return "", command.Refuse("the catalog has no "+missing+" that your token may read", "Check the name with `holdfast catalog nodes`, and the token's permissions.")
	}
	return what, nil
}

// maxNamedNodes is how many nodes the error of a deregistration names.
const maxNamedNodes = 5

// explainUnknownService adds the remedy to a node's refusal to deregister a service that it does not have.
func explainUnknownService(ctx context.Context, c *api.Client, id string, refusal error) error {
	answer, ok := errors.AsType[*api.Error](refusal)
	if !ok || answer.Status != http.StatusNotFound {
		return refusal
	}
	explained := &problem.Cause{
		What: "the queried node has no service with the ID " + id, Why: strings.TrimSpace(answer.Body), Err: refusal,
		Next: "Run the command on the node that registered the service. For an external service, use `holdfast catalog deregister`.",
	}
	here, _, _ := c.Here(ctx)                              // needs agent:read; without it, this node may be named too
	entries, _, _ := c.Service(ctx, id, false, api.Read{}) // the ID is usually the name; otherwise the general remedy applies
	var nodes []string
	for i := range entries {
		if e := &entries[i]; e.Service.ID == id && e.Node.Node != here && len(nodes) < maxNamedNodes {
			nodes = append(nodes, e.Node.Node)
		}
	}
	if len(nodes) > 0 {
		explained.Why = "the catalog lists it on " + strings.Join(nodes, ", ")
	}
	return explained
}
