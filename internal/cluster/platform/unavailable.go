// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package platform

import (
	"errors"
	"slices"
)

// A platform fails if it cannot provide one of the machines, and names the node. Whether the cluster can do without that
// node is the caller's decision, which it passes back as Node.Skip.

// NodeFailure is an error that concerns a single node.
type NodeFailure interface {
	error
	FailedNode() string
}

// ErrUnavailable matches the error of a machine that cannot be started now. The error of one that does not respond matches
// problem.ErrNoAnswer instead.
var ErrUnavailable = errors.New("the machine is unavailable")

// Unavailable returns an error that has the text of err and also matches ErrUnavailable.
func Unavailable(err error) error { return &unavailableError{err} }

type unavailableError struct{ error }

func (e *unavailableError) Unwrap() error        { return e.error }
func (e *unavailableError) Is(target error) bool { return target == ErrUnavailable }

// NodeError attributes an error to a node.
type NodeError struct {
	Node string
	Err  error
}

func (e NodeError) Error() string { return "node " + e.Node + ": " + e.Err.Error() }
func (e NodeError) Unwrap() error { return e.Err }

// FailedNode implements NodeFailure.
func (e NodeError) FailedNode() string { return e.Node }

// NodeFailures returns the outermost failures of single nodes in the tree of err.
func NodeFailures(err error) (all []NodeFailure) {
	switch e := err.(type) { //nolint:errorlint // errors.As finds only the first
	case NodeFailure:
		return []NodeFailure{e}
	case interface{ Unwrap() error }:
		return NodeFailures(e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, cause := range e.Unwrap() {
			all = append(all, NodeFailures(cause)...)
		}
	}
	return all
}

// Active returns the nodes of c that are not skipped.
func (c Cluster) Active() []Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n Node) bool { return n.Skip })
}

// Skips reports whether the named node is skipped.
func (c Cluster) Skips(name string) bool {
	return slices.ContainsFunc(c.Nodes, func(n Node) bool { return n.Name == name && n.Skip })
}
