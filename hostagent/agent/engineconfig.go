// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"cmp"
	"encoding/json"
	"maps"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/config"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/logs"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/units"
)

// engineDir holds the files that the engine reads.
func (a *Agent) engineDir() string {
	if a.opts.Systemd {
		return filepath.Dir(units.DefaultConfig)
	}
	return a.opts.Dir
}

// engineConfig returns the engine.json for a spec.
func (a *Agent) engineConfig(spec *agentapi.Spec, stores storesRecord) *config.File {
	file := config.FromSpec(spec, stores.ids(), nodedir.EngineFiles{Dir: a.engineDir()}.Certs())
	if spec.IsClient() {
		file.DataDir = a.clientDir()
	}
	if spec.Log.Buffering != nil || len(spec.LogSinks) > 0 {
		file.LogConfigFile = filepath.Join(a.engineDir(), nodedir.LogsFile)
	}
	if spec.GossipKeyVersion != "" {
		a.mu.Lock()
		defer a.mu.Unlock()
		file.Encrypt = a.mu.gossipKey
	}
	return file
}

// logsConfig returns the logs.yaml for a spec.
func (a *Agent) logsConfig(spec *agentapi.Spec) ([]byte, error) {
	dir := filepath.Join(a.opts.Dir, nodedir.LogsDir)
	if a.opts.Systemd {
		dir = units.EngineLogDir
	}
	return logs.Render(spec.Log.Buffering, spec.LogSinks, dir)
}

// installLogs writes logs.yaml to path, unless that is empty. An obsolete file is kept, because a running engine may
// still read it. In systemd mode, package units manages the file.
func (a *Agent) installLogs(path string, spec *agentapi.Spec) error {
	if path == "" || a.opts.Systemd {
		return nil
	}
	text, err := a.logsConfig(spec)
	if err != nil {
		return err
	}
	return vfs.WriteFileAtomic(vfs.OS{}, path, text)
}

// engineValues returns the values that an engine reports if it runs with the files for a spec.
func (a *Agent) engineValues(spec *agentapi.Spec) (map[string]string, error) {
	text, err := json.Marshal(a.engineConfig(spec, storesRecord{}))
	if err != nil {
		return nil, err
	}
	var file config.File
	if _, err := config.Decode(&file, text); err != nil { // decoding derives some keys from others
		return nil, err
	}
	values := file.Values()
	if file.LogConfigFile == "" {
		return values, nil
	}
	if text, err = a.logsConfig(spec); err != nil {
		return nil, err
	}
	sinks, err := logs.Parse(text, a.engineDir())
	if err != nil {
		return nil, err
	}
	maps.Copy(values, sinks.Values())
	return values, nil
}

// gossipKey returns the gossip key for spec: the key in secrets, or else the stored key if spec has the same
// gossip_key_version as the current spec. A dry run needs no key.
func gossipKey(current *agentapi.Spec, stored string, spec *agentapi.Spec, secrets agentapi.Secrets, dryRun bool) (string, error) {
	if current == nil || current.GossipKeyVersion != spec.GossipKeyVersion {
		stored = ""
	}
	key := cmp.Or(secrets[agentapi.GossipKeySecret], stored)
	switch {
	case spec.GossipKeyVersion == "", key == "" && dryRun:
		return "", nil
	case stored != "" && key != stored:
		return "", &agentapi.Error{What: "the node spec is refused", Why: "gossip_key has changed, but gossip_key_version has not",
			Next: "Restore the previous key, or change gossip_key_version to replace it.", Field: "gossip_key"}
	}
	if e := agentapi.CheckGossipKey(key, spec.GossipKeyVersion); e != nil {
		return "", e
	}
	return key, nil
}
