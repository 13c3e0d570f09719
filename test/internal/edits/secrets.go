// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package edits

import (
	"fmt"
	"strconv"
	"strings"
)

// Marker is part of every value that could be a secret. It is valid in a UUID and in base64.
const Marker = "5ec2e7aa"

// WriteOnly lists the write-only attributes whose versions an import finds. It cannot recover their values.
var WriteOnly = []string{"dns_token", "gossip_key"}

// secret returns a new value with the marker.
func (s *source) secret() string { return Marker + "-" + strconv.Itoa(s.next()) }

// plantSecrets gives new values to the free-form attributes that no other move sets.
func (e *edit) plantSecrets() {
	e.trigger("node_meta.token")
	e.trigger("http_config.response_headers.X-Token")
	e.set("log_sinks", []any{map[string]any{"name": "collector", "type": "http", "address": "http://127.0.0.1:8500/" + e.secret()}})
	e.set("backup", map[string]any{"destination": "file:///mnt/" + e.secret(), "allow_unencrypted": true})
	e.setStore("attrs", []any{e.secret()})
	e.set("dns_token", fmt.Sprintf("%s-0000-4000-8000-%012d", Marker, e.next()))
	e.trigger("dns_token_version")
	e.set("provision_secrets", map[string]any{"token": e.secret()})
	e.trigger("provision_secrets_version")
}

func (e *edit) changeGossipKey() {
	e.risky = true
	e.dared = true
	e.set("gossip_key", fmt.Sprintf("%s%034dA=", Marker, e.next()))
	e.trigger("gossip_key_version")
}

// secretSteps returns harmless provisioning steps with every kind of free-form value.
func (e *edit) secretSteps() []any {
	return []any{
		nest(map[string]any{"name": "script", "shell.script": "#!/bin/sh\n: " + e.secret(), "shell.env.TOKEN": e.secret()}),
		nest(map[string]any{"name": "content", "file.path": "/etc/edits-content", "file.content": e.secret()}),
		nest(map[string]any{"name": "template", "file.path": "/etc/edits-template", "file.template": "{{.token}}" + e.secret(), "file.vars.token": e.secret()}),
	}
}

// checkSecrets is rule 6.
func checkSecrets(texts []string) error {
	for line := range strings.Lines(strings.Join(texts, "\n")) {
		if strings.Contains(line, Marker) {
			return fmt.Errorf("rule 6: the provider shows a secret: %s", line)
		}
	}
	return nil
}
