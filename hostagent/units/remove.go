// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package units

// Nothing returns the set of a host that is no longer a node. Its plan disables our units and deletes our files,
// whichever set installed them. The agent's unit is included only if agent is set, so that a caller can remove it last.
func Nothing(agent bool) Set {
	set := Set{User: DefaultUser, optional: []string{
		sysusersPath, tmpfilesPath, sysctlPath, journaldPath, logrotatePath, DefaultLogConfig, unitDir + EngineUnit, previousPath,
	}}
	if agent {
		set.optional = append(set.optional, unitDir+AgentUnit)
	}
	return set
}
