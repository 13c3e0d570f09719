// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/internal/product"
)

const holdfastName, consulName = product.HoldfastName, product.ConsulName

type object = product.Object

// A system is a product, with what the workloads need to know about its internals.
type system interface {
	product.Product
	// term returns a server's raft term.
	term(ctx context.Context, server caller) (uint64, error)
	// ready returns nil once a restarted server serves stale reads from its own state, which includes index.
	ready(ctx context.Context, server caller, index uint64) error
	// simulator may return errUnsupported.
	simulator(t *trial) (simulator, error)
	// keyAgents returns a function that starts simulated client nodes for watches of keys.
	keyAgents(t *trial) (startAgent, error)
}

// baselineName is the name of the system that -baseline selects.
const baselineName = "baseline"

// A baseline is another version of Holdfast. Its simulated client nodes run this version's code.
type baseline struct{ system }

// Name implements product.Product.
func (baseline) Name() string { return baselineName }

// findSystems returns the peer before Holdfast, so that each of Holdfast's rows is complete as soon as it is measured.
func findSystems(ctx context.Context, o options, logf func(string, ...any)) ([]system, error) {
	if o.baseline == "" {
		return findNamed(ctx, o.systems, o.holdfast, logf)
	}
	peer, err := findNamed(ctx, []string{holdfastName}, o.baseline, logf)
	if err != nil {
		return nil, fmt.Errorf("-baseline: %w", err)
	}
	ours, err := findNamed(ctx, []string{holdfastName}, o.holdfast, logf)
	return append([]system{baseline{peer[0]}}, ours...), err
}

func findNamed(ctx context.Context, names []string, binary string, logf func(string, ...any)) (systems []system, err error) {
	products, err := product.Find(ctx, names, binary, logf)
	for _, p := range products {
		switch p := p.(type) {
		case product.Consul:
			systems = append(systems, consul{p})
		case product.Holdfast:
			systems = append(systems, holdfast{p})
		}
	}
	return systems, err
}
