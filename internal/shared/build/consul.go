// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package build

// ConsulVersion is the release of Consul whose HTTP API Holdfast implements. It is reported in the fields by which
// Consul's clients decide which features to use.
const ConsulVersion = "1.22.0"
