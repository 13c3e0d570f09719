// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// A migration that does not fit is refused before it closes the target, as is its dry run.
func TestQuotaIsCheckedFirst(t *testing.T) {
	t.Parallel()
	from, to := start(t), startWithQuota(t, 256<<10)
	value := strings.Repeat("v", 100<<10)
	from.put("a="+value, "b="+value, "c="+value)
	for _, dry := range []bool{true, false} {
		if _, err := run(from, to, Options{DryRun: dry}, faulty{}); !errors.Is(err, ErrQuota) {
			t.Errorf("dry run %t: %v", dry, err)
		}
	}
	to.expectKeys()

	from.put("c=small")
	must(run(from, to, Options{}, faulty{}))(t)
	from.put("a=" + strings.ToUpper(value)) // an overwrite adds nothing
	must(run(from, to, Options{Overwrite: true}, faulty{}))(t)
}

func TestPrefixQuotaIsCheckedFirst(t *testing.T) {
	t.Parallel()
	from, to := start(t), start(t)
	to.set(settings.PrefixQuota+"team/", "16KiB")
	value := strings.Repeat("v", 10<<10)
	from.put("other="+value, "team/a="+value, "team/b="+value)
	for _, dry := range []bool{true, false} {
		if _, err := run(from, to, Options{DryRun: dry}, faulty{}); !errors.Is(err, ErrQuota) {
			t.Errorf("dry run %t: %v", dry, err)
		}
	}
	to.expectKeys()

	from.put("team/b=small")
	must(run(from, to, Options{}, faulty{}))(t)
}

// An abort opens a target whose quota and whose reserve for ACLs are exhausted, however often the migration was resumed.
func TestAbortAboveTheQuota(t *testing.T) {
	t.Parallel()
	to := startWithQuota(t, 256<<10)
	target, _ := to.connect()
	pending := must(target.Begin(t.Context(), migrateproto.Begin{Source: "test"}))(t)
	write := func(c migrateproto.Changes) error {
		c.Run = pending.Run
		return target.Apply(t.Context(), &c)
	}
	to.ok(write(migrateproto.Changes{Keys: []migrateproto.Key{{Name: []byte("large"), Value: make([]byte, 300<<10)}}}))
	for i := 0; ; i++ {
		id := uuid.NewV4().String()
		policy := &api.ACLPolicy{ID: id, Name: id, Rules: "#" + strings.Repeat("x", 32<<10)}
		err := write(migrateproto.Changes{Objects: []migrateproto.Object{{Ref: migrateproto.Ref{Kind: migrateproto.KindPolicy, ID: id}, Policy: policy}}})
		if hasStatus(err, http.StatusInsufficientStorage) {
			break
		} else if err != nil || i > 40 {
			t.Fatalf("policy %d: %v", i, err)
		}
	}
	for range 10 {
		pending = must(target.Begin(t.Context(), migrateproto.Begin{Source: "test", Run: pending.Run}))(t)
	}
	target, info := to.connect()
	must(Abort(t.Context(), target, info))(t)
	to.put("k=v")
	to.expectKeys("k=v")
}
