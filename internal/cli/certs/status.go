// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package certs

import (
	"context"
	"errors"
	"flag"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
)

var tlsStatusCommand = command.Command{
	Synopsis: "Show the certificates of each node",
	Usage:    "[options]",
	Help: `Shows for each node the trusted CAs (newest first), whether it has the key of the newest, and the
issuer and validity of its certificate. Certificates are identified by the first digits of their
fingerprints. The command fails only if no agent responds.

` + agentsHelp + `

  $ sudo holdfast tls status
  $ holdfast tls status -ssh db1,db2,db3 -json`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		var f agentFlags
		f.define(flags)
		asJSON := flags.Bool("json", false, "print JSON")
		return command.WithoutArgs(func(ctx context.Context) error {
			list, err := f.list()
			if err != nil {
				return err
			}
			c, err := queryAgents(ctx, list)
			if err != nil {
				return err
			}
			nodes, err := c.tlsStatus(ctx)
			if err != nil {
				return err
			}
			if *asJSON {
				return command.PrintJSON(env.Stdout, tlsClusterStatus{c.cluster, nodes})
			}
			return printTLS(env.Stdout, nodes)
		})
	},
}

// tlsClusterStatus is what -json prints.
type tlsClusterStatus struct {
	Cluster agentapi.Cluster `json:"cluster"`
	Nodes   []nodeTLS        `json:"nodes"`
}

type nodeTLS struct {
	Name  string        `json:"name"`
	PKI   *agentapi.PKI `json:"pki,omitempty"`
	Error string        `json:"error,omitempty"` // why PKI is missing
}

func (c *clusterNodes) tlsStatus(ctx context.Context) ([]nodeTLS, error) {
	ctx, cancel := context.WithTimeout(ctx, command.CallTimeout)
	defer cancel()
	var nodes []nodeTLS
	var errs error
	answered := false
	for _, name := range slices.Sorted(maps.Keys(c.agents)) {
		n := nodeTLS{Name: name}
		p, err := c.agents[name].PKI(ctx)
		if err != nil {
			n.Error, errs = err.Error(), errors.Join(errs, err)
		} else {
			n.PKI, answered = &p, true
		}
		nodes = append(nodes, n)
	}
	if !answered {
		return nil, errs
	}
	for _, name := range c.missing {
		nodes = append(nodes, nodeTLS{Name: name, Error: "not specified"})
	}
	return nodes, nil
}

func printTLS(out io.Writer, nodes []nodeTLS) error {
	short := func(fingerprint string) string { return fingerprint[:min(len(fingerprint), 8)] }
	w := command.NewTable(out, "NODE", "CAS", "CA KEY", "CA EXPIRES", "CERTIFICATE", "ISSUER", "EXPIRES", "PROBLEM")
	for _, n := range nodes {
		if n.PKI == nil {
			w.Printf("%s\t-\t-\t-\t-\t-\t-\t%s\n", n.Name, n.Error)
			continue
		}
		var cas []string
		caEnd, key := "", "no"
		for _, c := range n.PKI.CAs {
			cas = append(cas, short(c.Fingerprint))
		}
		if len(cas) > 0 {
			caEnd = date(n.PKI.CAs[0].NotAfter)
		}
		if n.PKI.CAKey {
			key = "yes"
		}
		own, by, end := "", "", ""
		if c := n.PKI.Certificate; c != nil {
			own, by, end = short(c.Fingerprint), short(c.Issuer), date(c.NotAfter)
		}
		w.Printf("%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", n.Name, command.OrDash(strings.Join(cas, ", ")), key, command.OrDash(caEnd), command.OrDash(own), command.OrDash(by), command.OrDash(end), command.OrDash(n.PKI.Behind))
	}
	return w.Flush()
}
