// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package spec

// NeedsSetup reports whether a new cluster must refuse clients until it is restored and has its ACL settings.
func (c Cluster) NeedsSetup() bool { return c.RestoreFrom != "" || c.Settings[SettingACL] == "true" }
