// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package config defines the user's configuration of a cluster, validates it, and converts it to a spec.Cluster. The Terraform
// resource holdfast_cluster and the files of "holdfast cluster" both decode into these types, so their attributes have
// the same meaning.
//
// A field's tfsdk tag is its attribute name in both. Pointer fields are optional attributes without a default.
package config
