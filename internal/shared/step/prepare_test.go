// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package step

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
)

// TestPrepare checks that the gate is checked again after Prepare, and that Cancel runs unless Do has succeeded.
func TestPrepare(t *testing.T) {
	for fails, want := range map[string]string{"": "prepare do", "prepare": "prepare cancel", "gate": "prepare cancel", "do": "prepare do cancel"} {
		synctest.Test(t, func(t *testing.T) {
			var calls []string
			call := func(name string) func(context.Context) error {
				return func(context.Context) error {
					if calls = append(calls, name); name == fails {
						return errors.New("failed")
					}
					return nil
				}
			}
			err := Run(t.Context(), func(context.Context) (*Step, error) {
				if len(calls) > 0 {
					return nil, nil
				}
				return &Step{
					Prepare: call("prepare"), Do: call("do"), Cancel: func(context.Context) { calls = append(calls, "cancel") },
					Precondition: func(context.Context) (string, error) {
						if fails == "gate" && len(calls) > 0 {
							return "another server has failed", nil
						}
						return "", nil
					},
				}, nil
			}, Options{})
			if got := strings.Join(calls, " "); got != want || (err == nil) != (fails == "") {
				t.Errorf("if %q fails: calls %q, want %q; error %v", fails, got, want, err)
			}
		})
	}
}
