// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// An option without a field in File passes from a spec through the engine's file to its configuration. Two options of the
// host agent stand in for new ones.
func TestPlainOptions(t *testing.T) {
	original := plainOptions
	t.Cleanup(func() {
		plainOptions = original
		table = sync.OnceValue(newKeyTable)
	})
	plainOptions = func() []option {
		return slices.DeleteFunc(slices.Clone(allOptions()), func(o option) bool {
			return o.key != "gossip_key_version" && o.key != "load_balancer.drain_time"
		})
	}
	table = sync.OnceValue(newKeyTable)

	want := options.Options{GossipKeyVersion: "2", LoadBalancer: options.LoadBalancer{HealthPort: 8502, DrainTime: "3s"}}
	written := &File{DataDir: "/data"}
	written.setOptions(want)
	text, err := json.Marshal(written)
	if err != nil {
		t.Fatal(err)
	}
	load := func(texts ...string) (*Config, error) {
		f, unknown := decode(t, texts...)
		if len(unknown) > 0 {
			t.Errorf("unknown keys: %q", unknown)
		}
		return f.Config()
	}
	c, err := load(string(text))
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, c.Options); diff != "" {
		t.Error(diff)
	}
	if got := written.Values()["load_balancer.drain_time"]; got != "3s" {
		t.Errorf("the reported value is %q, want 3s", got)
	}

	changed, err := load(string(text), `load_balancer { drain_time = "4s" }`)
	if err != nil {
		t.Fatal(err)
	}
	if changed.GossipKeyVersion != "2" || changed.LoadBalancer.DrainTime != "4s" || changed.Hash() != c.Hash() {
		t.Errorf("after a second file: %+v, with hash %s, which was %s", changed.Options, changed.Hash(), c.Hash())
	}
	rekeyed, err := load(string(text), `gossip_key_version = "3"`)
	if err != nil || rekeyed.Hash() == c.Hash() {
		t.Errorf("an option without the tag reload does not change the hash (%v)", err)
	}
	if _, err := load(string(text), `load_balancer { drain_time = "soon" }`); refusedKey(err) != "load_balancer.drain_time" {
		t.Errorf("an invalid value: got %v, want an error that names its key", err)
	}
}

// refusedKey returns the configuration key that err is about, or "" if it names none.
func refusedKey(err error) string {
	if e, ok := errors.AsType[*problem.Cause](err); ok {
		return e.Field
	}
	return ""
}
