// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"encoding/json"
	"maps"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/units"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/agenttokens"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/logs"
)

// engineDir holds the files that the engine reads.
func (a *Agent) engineDir() string {
	if a.opts.Systemd {
		return filepath.Dir(units.DefaultConfig)
	}
	return a.opts.Dir
}

// engineConfig returns the engine.json for a spec.
func (a *Agent) engineConfig(spec *agentapi.Spec, stores storesRecord) *engineconfig.File {
	file := engineconfig.FromSpec(spec, stores.ids(), nodedir.EngineFiles{Dir: a.engineDir()}.Certs())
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
	var file engineconfig.File
	if _, err := engineconfig.Decode(&file, text); err != nil { // decoding derives some keys from others
		return nil, err
	}
	values := file.Values()
	if spec.DNSTokenVersion != "" {
		values[agenttokens.VersionAttribute] = spec.DNSTokenVersion
	}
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
