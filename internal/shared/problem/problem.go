// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package problem converts errors to what the command line and the provider show: what failed, why, and what
// to do next. Errors are classified by type, never by their text.
package problem

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/step"
)

// Error is a complete diagnostic. What is its title, and takes precedence over the title of any caller. Field is
// the attribute that it refers to, such as "nodes.a.raft_logstore.backend", or empty.
type Error Cause

func (e *Error) Error() string { return (*Cause)(e).Error() }

// Unwrap returns Err.
func (e *Error) Unwrap() error { return e.Err }

// Problem returns the parts of the error.
func (e *Error) Problem() api.Problem { return (*Cause)(e).Problem() }

// described is an error that has a remedy.
type described interface {
	error
	Problem() api.Problem
}

// Of describes err. The outermost error with a remedy supplies Next. What is empty unless that error is an *Error.
func Of(err error) Error {
	p := Error{Why: err.Error(), Err: err}
	own, ok := errors.AsType[described](err)
	if !ok {
		if errors.Is(err, context.Canceled) {
			p.Why = strings.ReplaceAll(p.Why, context.Canceled.Error(), "it was interrupted")
		}
		return p
	}
	if complete, ok := own.(*Error); ok { //nolint:errorlint // only the outermost counts
		return *complete
	}
	p.Why, p.Next = splitRemedy(p.Why, own)
	return p
}

// splitRemedy splits text, the message of an error that wraps the error own, into the cause and the remedy. If the message
// of the wrapped error is not at the end of text, as in a list of failures, its remedy stays in place.
func splitRemedy(text string, own described) (why, next string) {
	p := own.Problem()
	if prefix, ok := strings.CutSuffix(text, own.Error()); ok {
		// Why repeats What if it is the message of another error about the same operation.
		return prefix + (&Cause{What: p.What, Why: strings.TrimPrefix(p.Why, p.What+": ")}).Error(), p.Next
	}
	if strings.Contains(text, p.Next) {
		return text, ""
	}
	return text, p.Next
}

// From describes err, which made an operation on a cluster fail. The parameters what and next are the title and the remedy,
// unless err has its own.
func From(what string, err error, next string) Error {
	p := Of(err)
	if p.What != "" {
		return p
	}
	p.What = what
	_, hasRemedy := errors.AsType[described](err)
	switch {
	// The timeouts attribute does not extend the timeout of a gate.
	case hasRemedy, errors.Is(err, context.Canceled), errors.Is(err, step.ErrGateTimeout):
		p.Next = cmp.Or(p.Next, next)
	case errors.Is(err, context.DeadlineExceeded):
		p.Next = strings.TrimSpace(next + " To allow more time, increase timeouts.")
	case errors.Is(err, api.ErrNotReached), errors.Is(err, ErrAgentUnreachable):
		p.Next = cmp.Or(next, "Check that the node is running; applying again starts stopped agents and engines.")
	case errors.Is(err, api.ErrPermissionDenied):
		p.Next = cmp.Or(next, "Set HOLDFAST_HTTP_TOKEN or HOLDFAST_HTTP_TOKEN_FILE to a token that has this permission.")
	default:
		p.Next = next
	}
	return p
}

// Detail returns the cause and the remedy of p as paragraphs. Terraform shows them below the title.
func Detail(p Error) string {
	why := strings.TrimSpace(p.Problem().Why)
	if why != "" && !strings.HasSuffix(why, ".") && !strings.Contains(why, "\n") {
		why += "."
	}
	return strings.TrimSpace(why + "\n\n" + p.Next)
}

// Text formats p for a terminal, after a severity such as "Error" or "Warning". The cause and the remedy are
// indented below the title. Without a title, the cause takes its place.
func Text(severity string, p Error) string {
	if p.What == "" {
		return strings.TrimSpace(severity+": "+p.Problem().Why+"\n"+p.Next) + "\n"
	}
	var b strings.Builder
	b.WriteString(severity + ": " + p.What + "\n")
	for line := range strings.SplitSeq(Detail(p), "\n") {
		if line != "" {
			b.WriteString("  " + line + "\n")
		}
	}
	return b.String()
}

// ErrAgentUnreachable is wrapped in the error if no agent responded: the socket is missing or has no listener, the
// connection broke, or the request timed out. The request may or may not have taken effect. Every request of the
// agent's API is safe to retry.
var ErrAgentUnreachable = errors.New("the host agent does not respond")

// ErrNoAnswer matches errors that mean only that the target did not respond. The target may respond later, so a plan
// reports such errors as warnings and does not fail.
var ErrNoAnswer = errors.New("no response")

// NoAnswer returns an error that has the given text and matches ErrNoAnswer.
func NoAnswer(text string) error { return &noAnswerError{text} }

type noAnswerError struct{ text string }

func (s *noAnswerError) Error() string        { return s.text }
func (s *noAnswerError) Is(target error) bool { return target == ErrNoAnswer }
