// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package servicedef

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Scripts selects which script checks a node runs.
type Scripts int

// The values of Scripts, from strict to permissive.
const (
	ScriptsOff   Scripts = iota
	ScriptsLocal         // those in configuration files
	ScriptsAll           // also those that are registered over HTTP
)

// ReservedMeta is the prefix of the node metadata that the leader maintains.
const ReservedMeta = "consul-"

// Definitions are the services, checks and node metadata in a node's configuration files.
type Definitions struct {
	// Services and Checks have one JSON object for each definition.
	Services, Checks []json.RawMessage
	NodeMeta         map[string]string
	// CheckUpdateInterval is the average time for which the new output of any check of the node is kept from the catalog while
	// its status is unchanged. It is a Go duration; 5 minutes by default.
	CheckUpdateInterval string
}

// A Set is parsed and valid Definitions.
type Set struct {
	Services []Service
	Checks   []Check
	NodeMeta map[string]string

	CheckUpdateInterval time.Duration
}

// Validate returns an error that names the first invalid definition.
func (d Definitions) Validate(scripts Scripts) error {
	_, err := d.Parse("node", scripts)
	return err
}

// Parse parses and validates the definitions of a node.
func (d Definitions) Parse(node string, scripts Scripts) (Set, error) {
	interval, err := time.ParseDuration(cmp.Or(d.CheckUpdateInterval, "5m"))
	if err != nil || interval < 0 {
		return Set{}, fmt.Errorf("check_update_interval: %.100q is not a duration: use a value such as 0s or 5m", d.CheckUpdateInterval)
	}
	set := Set{NodeMeta: d.NodeMeta, CheckUpdateInterval: interval}
	services, checks := map[string]string{}, map[string]bool{} // by lowercase ID
	admit := func(c *Check) error {
		id := strings.ToLower(c.CheckID)
		switch {
		case checks[id]:
			return fmt.Errorf("two checks have the ID %q", c.CheckID)
		case !acl.WellFormed(c.Token):
			return acl.ErrMalformed
		case c.Kind() == Script && scripts == ScriptsOff:
			return errors.New("script checks are disabled: set enable_local_script_checks = true")
		case c.ServiceID != "" && services[strings.ToLower(c.ServiceID)] != c.ServiceID:
			return fmt.Errorf("the configuration has no service with the ID %q", c.ServiceID)
		}
		checks[id] = true
		return nil
	}
	for _, text := range d.Services {
		s, err := parseService(text, 1)
		if err == nil {
			err = s.Validate(node)
		}
		if err == nil && !acl.WellFormed(s.Token) {
			err = acl.ErrMalformed
		}
		if err == nil && services[strings.ToLower(s.ID)] != "" {
			err = errors.New("two services have this ID: set id")
		}
		services[strings.ToLower(s.ID)] = s.ID
		for i := 0; err == nil && i < len(s.Checks); i++ {
			err = admit(&s.Checks[i])
		}
		if err != nil {
			return Set{}, fmt.Errorf("service %.100q: %w", label(text), err)
		}
		set.Services = append(set.Services, s)
	}
	for _, text := range d.Checks {
		c, err := ParseCheck(text)
		c.Name = cmp.Or(c.Name, c.CheckID)
		if err = cmp.Or(err, c.ValidateOn(node), admit(&c)); err != nil {
			return Set{}, fmt.Errorf("check %.100q: %w", label(text), err)
		}
		set.Checks = append(set.Checks, c)
	}
	return set, validateNodeMeta(node, d.NodeMeta)
}

// label identifies a definition in an error, even if it does not parse.
func label(text json.RawMessage) string {
	var names struct{ ID, Name string }
	_ = json.Unmarshal(text, &names) // what is missing stays empty
	return cmp.Or(names.ID, names.Name)
}

func validateNodeMeta(node string, meta map[string]string) error {
	for key := range meta {
		if key == "" || strings.HasPrefix(key, ReservedMeta) {
			return fmt.Errorf("node_meta: the key %q is invalid: keys cannot be empty or start with %q", key, ReservedMeta)
		}
	}
	if _, err := kv.NodeOp(kv.VerbSetNode, api.Node{Node: node, Meta: meta}, 0); err != nil {
		return fmt.Errorf("node_meta: %w", err)
	}
	return nil
}
