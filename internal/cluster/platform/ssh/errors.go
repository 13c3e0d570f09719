// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package ssh

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

var (
	errOther      = errors.New("the machine belongs to another cluster")
	errOtherNode  = errors.New("the machine is another node")
	errBlank      = errors.New("nothing there belongs to this cluster")
	errDestroying = errors.New("the cluster is partially destroyed")
	errTwice      = errors.New("two nodes are on the same machine")
	errDisagree   = errors.New("the machines belong to different clusters")
	errRecord     = errors.New("node.json is damaged")
	errNewer      = errors.New("node.json was written by another version of the provider")
	errAgent      = errors.New("another agent responds")
	errNoBinary   = errors.New("its holdfast binary is missing, but the files that it created remain")
	errPort       = errors.New("the port is already in use")
	errForwarding = errors.New("its SSH server does not forward connections")
	errAddress    = errors.New("the machine has no such address")
	errBinary     = errors.New("it is not an executable file")
	errFailed     = errors.New("its agent did not come up")
)

// together combines the errors of one node. It returns nil for an empty list.
func together(all []error) error {
	switch len(all) {
	case 0:
		return nil
	case 1:
		return all[0]
	}
	return &problem.Cause{What: fmt.Sprintf("%d problems were found", len(all)), Err: errors.Join(all...), Next: "Fix each of them and try again."}
}

// errs collects errors by node.
type errs []nodeError

type nodeError struct {
	node string
	err  error
}

func (e nodeError) Error() string { return "node " + e.node + ": " + e.err.Error() }
func (e nodeError) Unwrap() error { return e.err }

// FailedNode implements platform.NodeFailure.
func (e nodeError) FailedNode() string { return e.node }

func (e *errs) add(node string, err error) {
	if err != nil {
		*e = append(*e, nodeError{node, err})
	}
}

// join combines the errors, sorted by node name, or returns nil if e is empty. total is the number of nodes.
func (e *errs) join(total int) error {
	list := *e
	switch len(list) {
	case 0:
		return nil
	case 1:
		return list[0]
	}
	slices.SortStableFunc(list, func(a, b nodeError) int { return strings.Compare(a.node, b.node) })
	var all []error
	names := map[string]bool{}
	for _, one := range list {
		all = append(all, one)
		names[one.node] = true
	}
	return &problem.Cause{What: fmt.Sprintf("%d of %d machines have problems", len(names), total), Err: errors.Join(all...), Next: "Fix each of them and try again."}
}
