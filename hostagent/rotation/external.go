// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package rotation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// ErrExternal means that a node uses certificates of an external CA, which Run cannot issue.
var ErrExternal = errors.New("a node uses certificates of an external CA")

// ExternalAgent is an Agent that accepts certificates of an external CA; *agentapi.Client is one.
type ExternalAgent interface {
	Agent
	agentapi.ExternalCA
}

// Install gives each node its certificates of an external CA. It changes nothing unless all nodes accept theirs. If the
// CAs change, every engine uses one agentapi.ExternalStage before any node starts the next, so that the nodes always trust
// each other. After an interruption, call it again. progress may be nil.
func Install(ctx context.Context, nodes map[string]ExternalAgent, want map[string]agentapi.ExternalCertificates, progress func(format string, args ...any)) error {
	names := slices.Sorted(maps.Keys(nodes))
	send := func(stage agentapi.ExternalStage) (otherCAs bool, err error) {
		for _, n := range names {
			e := want[n]
			e.Stage = stage
			res, err := nodes[n].SetExternalCertificates(ctx, e)
			if err != nil {
				return false, fmt.Errorf("node %s: %w", n, err)
			}
			otherCAs = otherCAs || res.OtherCAs
		}
		return otherCAs, nil
	}
	otherCAs, err := send(agentapi.ExternalCheck)
	if err != nil {
		return err
	}
	if !otherCAs {
		_, err := send(agentapi.ExternalComplete)
		return err
	}
	for _, s := range []struct {
		stage agentapi.ExternalStage
		done  string
	}{
		{agentapi.ExternalTrust, "all nodes trust the new CAs"},
		{agentapi.ExternalUse, "all nodes use their new certificates"},
		{agentapi.ExternalComplete, "all nodes trust only the new CAs"},
	} {
		if _, err := send(s.stage); err != nil {
			return err
		}
		for _, n := range names {
			if err := await(ctx, nodes[n]); err != nil {
				return fmt.Errorf("%v: %w", Step{Do: Await, Node: n}, err)
			}
		}
		if progress != nil {
			progress("%s", s.done)
		}
	}
	return nil
}
