// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package env

import (
	"context"
	"errors"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

type opened struct{ platform.Platform }

func (*opened) Adopt(context.Context) (name, id string, ok bool, err error) {
	return "", "", false, nil
}

// TestClusterNotFound checks that the error refers to the attribute that specifies the location.
func TestClusterNotFound(t *testing.T) {
	e := &Env{Local: func(string) (platform.Platform, error) { return &opened{}, nil }}
	for want, local := range map[string]*LocalObject{"local.directory": {Directory: "/srv/orders"}, "location": nil} {
		_, err := e.ReachConfigured(t.Context(), local, types.StringValue("local:/srv/orders"), "")
		if p, ok := errors.AsType[*problem.Error](err); !ok || p.Field != want || !errors.Is(err, ErrClusterNotFound) {
			t.Errorf("%s: %#v", want, err)
		}
	}
}

// TestOpen checks that callers share one platform per SSH location, and that failures are not cached.
func TestOpen(t *testing.T) {
	calls, failure := 0, error(nil)
	e := &Env{SSH: func(map[string]spec.Machine) (platform.Platform, error) {
		calls++
		return &opened{}, failure
	}}
	open := func(text string) platform.Platform {
		t.Helper()
		l, err := spec.ParseLocation(text)
		if err != nil {
			t.Fatal(err)
		}
		p, err := e.Open(l)
		if !errors.Is(err, failure) {
			t.Fatal(err)
		}
		return p
	}
	failure = ErrUnknown
	open("ssh:a=ops@10.0.0.1")
	failure = nil
	first := open("ssh:a=ops@10.0.0.1")
	if again := open("ssh:a=ops@10.0.0.1:22"); again != first || calls != 2 {
		t.Errorf("opened %d times", calls)
	}
	if other := open("ssh:a=root@10.0.0.1"); other == first || calls != 3 {
		t.Errorf("another user shares the connections; opened %d times", calls)
	}
}
