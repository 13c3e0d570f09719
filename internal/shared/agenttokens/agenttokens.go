// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package agenttokens defines the file in which a host agent passes a cluster's declared ACL tokens to its engine:
//
//	{"format": 1, "dns": "SECRET", "dns_version": "1"}
//
// The tokens cannot be in the engine's acl block. That block requires acl.enabled, which would override the cluster's
// setting, and adding it needs a restart. An agent always writes the file, so it also tells the engine that it is managed.
package agenttokens

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// File is next to the engine's configuration. It has no extension, so that -config-dir skips it.
const File = "agent-tokens"

// Format is the version of the file.
const Format = 1

// VersionAttribute is the name of Declared.DNSVersion in a node spec, and in the values that an engine reports.
const VersionAttribute = "dns_token_version"

// Declared is the content of the file.
type Declared struct {
	Format     int    `json:"format"`
	DNS        string `json:"dns,omitempty"`
	DNSVersion string `json:"dns_version,omitempty"`
}

// Read returns the file in dir, or nil if it does not exist. Its errors contain no secret.
func Read(dir string) (*Declared, error) {
	path := filepath.Join(dir, File)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var d Declared
	err = json.Unmarshal(text, &d)
	if err != nil || d.Format != Format {
		return nil, fmt.Errorf("%s is damaged, or is not of format %d: apply the cluster's configuration to restore it", path, Format)
	}
	return &d, nil
}
