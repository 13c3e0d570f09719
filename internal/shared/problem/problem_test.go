// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package problem

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/step"
)

type advised struct{ error }

func (a advised) Problem() api.Problem { return api.Problem{Why: a.Error(), Next: "chmod 600."} }

// TestFrom checks that wrapping an error adds context and preserves the remedy.
func TestFrom(t *testing.T) {
	refused := &Cause{What: "the node spec is refused", Why: "ports.http = 0", Next: "Use 8500."}
	for name, tc := range map[string]struct {
		err  error
		want Error
	}{
		"an agent's refusal keeps its advice": {
			fmt.Errorf("node b: %w", refused),
			Error{What: "Apply", Why: "node b: the node spec is refused: ports.http = 0", Next: "Use 8500."},
		},
		"joined errors keep their remedies": {
			errors.Join(fmt.Errorf("node b: %w", refused), fmt.Errorf("node c: %w", &Cause{What: "no", Next: "Wait."})),
			Error{What: "Apply", Why: "node b: the node spec is refused: ports.http = 0. Use 8500.\nnode c: no. Wait.", Next: "Try again."},
		},
		"a deadline names timeouts": {
			fmt.Errorf("node b: engine starting: %w", context.DeadlineExceeded),
			Error{What: "Apply", Why: "node b: engine starting: context deadline exceeded", Next: "Try again. To allow more time, increase timeouts."},
		},
		"a title may begin with a lowercase letter": {
			&Error{What: "tls.ca is invalid", Why: "it has expired"},
			Error{What: "tls.ca is invalid", Why: "it has expired"},
		},
		"a cause may begin with a capital letter": {
			&Cause{What: "DB1.example.com is unreachable", Why: "timeout"},
			Error{What: "Apply", Why: "DB1.example.com is unreachable: timeout", Next: "Try again."},
		},
		"a remedy that is not in the message is kept": {
			fmt.Errorf("%w (twice)", advised{errors.New("mode is 0644")}),
			Error{What: "Apply", Why: "mode is 0644 (twice)", Next: "chmod 600."},
		},
		"a title is preserved": {
			fmt.Errorf("node b: %w", &Error{Field: "binary", What: "No binary", Why: "it is not there", Next: "Build it."}),
			Error{Field: "binary", What: "No binary", Why: "it is not there", Next: "Build it."},
		},
		"a wrapped error becomes the reason": {
			&Cause{What: "port 8300 is taken", Err: errors.New("address in use")},
			Error{What: "Apply", Why: "port 8300 is taken: address in use", Next: "Try again."},
		},
		"an error of another type has its remedy, too": {
			advised{errors.New("mode is 0644")},
			Error{What: "Apply", Why: "mode is 0644", Next: "chmod 600."},
		},
		"anything else": {
			errors.New("no space left"),
			Error{What: "Apply", Why: "no space left", Next: "Try again."},
		},
	} {
		t.Run(name, func(t *testing.T) {
			got := From("Apply", tc.err, "Try again.")
			if !errors.Is(&got, tc.err) && got.What == "Apply" {
				t.Errorf("the problem wraps %v, want the original error", got.Err)
			}
			got.Err = nil
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestDenied(t *testing.T) {
	if got := From("The key could not be written", &api.Error{Status: 403, Body: "Permission denied"}, "").Next; !strings.Contains(got, "HOLDFAST_HTTP_TOKEN") {
		t.Errorf("got %q", got)
	}
}

func TestRender(t *testing.T) {
	for name, tc := range map[string]struct {
		err          error
		detail, text string
	}{
		"plain": {errors.New("no space left"), "no space left.", "Error: no space left\n"},
		"cause": {
			fmt.Errorf("node b: %w", &Cause{What: "cannot listen", Err: errors.New("address in use"), Next: "Use another port."}),
			"node b: cannot listen: address in use.\n\nUse another port.",
			"Error: node b: cannot listen: address in use\nUse another port.\n",
		},
		"title": {
			&Error{What: "Engines failed", Why: "node a\nnode b", Next: "Read their logs."},
			"node a\nnode b\n\nRead their logs.",
			"Error: Engines failed\n  node a\n  node b\n  Read their logs.\n",
		},
		"title with a wrapped error": {&Error{What: "No cluster", Err: errors.New("not found")}, "not found.", "Error: No cluster\n  not found.\n"},
	} {
		p := Of(tc.err)
		if diff := cmp.Diff([]string{tc.detail, tc.text}, []string{Detail(p), Text("Error", p)}); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

// The remedy mentions the "timeouts" attribute only if the operation's deadline expired, not if a gate timed out.
func TestTimeoutAdvice(t *testing.T) {
	for timeout, want := range map[time.Duration]string{time.Second: "Apply again. To allow more time, increase timeouts.", time.Hour: "Apply again."} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			never := func(context.Context) (string, error) { return "not yet", nil }
			err := step.Run(ctx, func(context.Context) (*step.Step, error) { return &step.Step{Precondition: never}, nil }, step.Options{})
			if got := From("Apply", err, "Apply again.").Next; got != want {
				t.Errorf("with %v: %q", timeout, got)
			}
		})
	}
}
